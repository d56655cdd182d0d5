//! Simulates the candidacies beside a model of Raft's elections, with random probe phases, logs and delays.

use std::collections::BTreeSet;
use std::time::Duration;

use hive_volumes::eviction::{PROBE, Silences, agrees};

use super::candidacy::{Candidacy, STAGGER, Step};
use crate::eviction::timers::Timers;

const TICK: Duration = Duration::from_millis(50);
const NAMES: [&str; 5] = ["h0", "h1", "h2", "h3", "h4"];
const SEEDS: u64 = 400;
/// Raft's own timer, which is not modeled, expires after this.
const END: Duration = Duration::from_secs(18);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    PowerFailure,
    /// The leader's dockerd stalls, and its kernel responds.
    Busy,
    /// A minority of the managers cannot reach the leader.
    BrokenLinks,
    /// The leader is paused for less than the threshold.
    Pause,
}

/// A safeguard that is removed on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Removed {
    KernelProbe,
    Majority,
    Threshold,
    Stagger,
    LaterCandidates,
    LeaderCheck,
    SingleAttempt,
}

#[derive(Debug, PartialEq, Eq)]
enum Violation {
    WorkingLeaderChallenged,
    NoLeaderInTime,
    RepeatedCampaign,
}

struct Manager {
    term: u32,
    has_voted: bool,
    /// The votes for this manager, while it is a candidate.
    votes: Option<usize>,
    leader: Option<usize>,
    log: u8,
    silences: Silences,
    probe_phase: u32,
    /// `None` for the leader and if the internal API fails.
    candidacy: Option<Candidacy>,
    campaigns: usize,
}

#[derive(Clone, Copy)]
enum Message {
    RequestVote { log: u8 },
    Vote,
    Heartbeat,
}

/// The recipient, the sender and its term.
type Envelope = (usize, usize, u32, Message);

fn receive(managers: &mut [Manager], (to, from, term, message): Envelope) -> Vec<Envelope> {
    let count = managers.len();
    let me = &mut managers[to];
    if term > me.term {
        (me.term, me.has_voted, me.votes, me.leader) = (term, false, None, None);
    }
    match message {
        _ if term < me.term => {}
        Message::RequestVote { log } if !me.has_voted && log >= me.log => {
            me.has_voted = true;
            return vec![(from, to, term, Message::Vote)];
        }
        Message::RequestVote { .. } => {}
        Message::Heartbeat => (me.leader, me.votes) = (Some(from), None),
        Message::Vote => {
            me.votes = me.votes.map(|votes| votes + 1);
            if me.votes.is_some_and(|votes| 2 * votes > count) {
                return Vec::from_iter((0..count).map(|all| (all, to, term, Message::Heartbeat)));
            }
        }
    }
    Vec::new()
}

fn run(seed: u64, removed: Option<Removed>) -> Result<(), Violation> {
    use Fault::{BrokenLinks, Busy, Pause, PowerFailure};
    let mut random = fastrand::Rng::with_seed(seed);
    let is_removed = |safeguard| removed == Some(safeguard);
    let count = random.choice([3, 3, 5]).unwrap();
    let lost = random.usize(..count);
    let faults = [PowerFailure, PowerFailure, Busy, BrokenLinks, Pause];
    let fault = random.choice(faults).unwrap();
    let election = random
        .choice([Timers::FAST, Timers::SLOW])
        .unwrap()
        .election;
    let threshold = if is_removed(Removed::Threshold) {
        PROBE
    } else {
        election
    };
    let mut survivors = Vec::from_iter((0..count).filter(|host| *host != lost));
    let candidacy = |host: usize, survivors: &[usize]| {
        let names = survivors.iter().map(|host| NAMES[*host]);
        let names = names.filter(|_| !is_removed(Removed::Stagger));
        Candidacy::new(NAMES[host], NAMES[lost], names, threshold)
    };
    let mut managers = Vec::from_iter((0..count).map(|host| {
        let is_first = host == survivors[0] || !is_removed(Removed::LaterCandidates);
        let mut silences = Silences::default();
        silences.record(NAMES[lost], true, count);
        Manager {
            term: 0,
            has_voted: false,
            votes: None,
            leader: Some(lost),
            log: random.u8(..2),
            silences,
            probe_phase: random.u32(..10),
            candidacy: (host != lost && is_first).then(|| candidacy(host, &survivors)),
            campaigns: 0,
        }
    }));
    random.shuffle(&mut survivors);
    let partitioned = BTreeSet::from_iter(survivors[..count / 2].iter().copied());
    let unable = random.choice([None, None, Some(survivors[0])]).unwrap();
    unable.inspect(|host| managers[*host].candidacy = None);
    let longest = survivors.iter().map(|host| managers[*host].log).max();
    let can_win = |host: &usize| Some(*host) != unable && Some(managers[*host].log) == longest;
    let must_elect = fault == PowerFailure && survivors.iter().any(can_win);
    let deadline = election + STAGGER * u32::try_from(count - 1).unwrap();

    let mut wire: Vec<Envelope> = Vec::new();
    for tick in (0..).take_while(|tick| TICK * *tick < END) {
        let (now, delivered) = (TICK * tick, std::mem::take(&mut wire));
        for envelope in delivered.into_iter().filter(|(to, ..)| *to != lost) {
            wire.extend(receive(&mut managers, envelope));
        }
        for &host in &survivors {
            if tick % 10 == managers[host].probe_phase {
                let responds = match fault {
                    PowerFailure => false,
                    Busy => !is_removed(Removed::KernelProbe),
                    BrokenLinks => !partitioned.contains(&host),
                    Pause => now >= election - PROBE,
                };
                managers[host].silences.record(NAMES[lost], responds, count);
            }
            let silence = managers[host].silences.of(NAMES[lost]);
            let agreeing = survivors
                .iter()
                .filter(|witness| agrees(managers[**witness].silences.of(NAMES[lost]), threshold));
            let has_majority = 2 * agreeing.count() > count || is_removed(Removed::Majority);
            let me = &mut managers[host];
            let leader = me.leader.filter(|_| !is_removed(Removed::LeaderCheck));
            let step = (me.candidacy.as_mut())
                .map(|own| own.step(leader.map(|host| NAMES[host]), silence, has_majority));
            if step != Some(Step::Campaign) {
                continue;
            }
            me.campaigns += 1;
            if fault != PowerFailure || me.leader.is_some_and(|leader| leader != lost) {
                return Err(Violation::WorkingLeaderChallenged);
            }
            if me.campaigns > 1 {
                return Err(Violation::RepeatedCampaign);
            }
            if is_removed(Removed::SingleAttempt) {
                me.candidacy = Some(candidacy(host, &survivors));
            }
            (me.term, me.has_voted, me.votes, me.leader) = (me.term + 1, true, Some(1), None);
            let request = Message::RequestVote { log: me.log };
            let others = survivors.iter().filter(|other| **other != host);
            wire.extend(others.map(|other| (*other, host, me.term, request)));
        }
        let has_leader = |host: &usize| managers[*host].leader.is_some_and(|host| host != lost);
        if must_elect && now >= deadline && !survivors.iter().all(has_leader) {
            return Err(Violation::NoLeaderInTime);
        }
    }
    Ok(())
}

#[test]
fn only_a_dead_leader_is_replaced_and_in_time() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_removal_of_each_safeguard_is_detected() {
    use Violation::{NoLeaderInTime, RepeatedCampaign, WorkingLeaderChallenged};
    for (removed, violation) in [
        (Removed::KernelProbe, WorkingLeaderChallenged),
        (Removed::Majority, WorkingLeaderChallenged),
        (Removed::Threshold, WorkingLeaderChallenged),
        (Removed::LeaderCheck, WorkingLeaderChallenged),
        (Removed::Stagger, NoLeaderInTime),
        (Removed::LaterCandidates, NoLeaderInTime),
        (Removed::SingleAttempt, RepeatedCampaign),
    ] {
        let expected = Err(violation);
        let is_detected = (0..SEEDS).any(|seed| run(seed, Some(removed)) == expected);
        assert!(is_detected, "{removed:?}");
    }
}
