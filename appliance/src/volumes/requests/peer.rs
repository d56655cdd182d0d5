//! Serves `POST /v1/volumes` to other hosts. The listener has verified the caller's certificate.

use std::sync::Arc;

use hive_volumes::inspection::Replica;
use hive_volumes::seen::Resource;
use hive_volumes::upkeep::spares;
use hive_volumes::{Record, peers};

use crate::peers::Answers;
use crate::swarm::Written;
use crate::volumes::error::Result;
use crate::volumes::failover::takeover::probe_disk;
use crate::volumes::host::Host;
use crate::volumes::reconcile::observe::is_forgotten;
use crate::volumes::reconcile::recovery;
use crate::volumes::records::encoding::EncodedRecords;
use crate::volumes::records::protocol::{Request, Response, Volume};
use crate::volumes::records::short;
use crate::volumes::storage::Checksum;

/// The handler of the route.
pub fn answers(host: Arc<Host>) -> Answers {
    Arc::new(move |caller, body| {
        let host = Arc::clone(&host);
        Box::pin(async move {
            let (epoch, request) = Request::decode(&body)?;
            let response = respond(&host, short(&caller), epoch, request).await;
            (response.unwrap_or_else(|error| Response::Refused(error.into()))).encode()
        })
    })
}

async fn respond(host: &Host, caller: &str, epoch: u64, request: Request) -> Result<Response> {
    let raft = || host.access().raft(epoch);
    Ok(match request {
        Request::Read => {
            let snapshot = raft()?.read().await?;
            Response::Read {
                records: EncodedRecords::new(&snapshot.records)?,
                secrets: snapshot.secrets,
                live: snapshot.live,
            }
        }
        Request::Write {
            record,
            mut state,
            origin,
        } => {
            state.origin = origin;
            let written = raft()?.write(&record.decode()?, &state).await?;
            Response::Written(written == Written::Done)
        }
        Request::Remove { record } => {
            raft()?.forget(&record.decode()?).await?;
            Response::Removed
        }
        Request::Policy => Response::Policy(raft()?.policy().await?),
        Request::Inspect => Response::Inspected(host.inspect().await?),
        Request::Checksum(volume) => Response::Checksum(match local(host, &volume, epoch).await {
            Some((record, _)) => recovery::checksum_for(host, caller, &record).await?,
            None => Checksum::Unavailable,
        }),
        Request::Probe(volume) => Response::Probed(match local(host, &volume, epoch).await {
            Some((record, resource)) => {
                Replica::from(&resource).is_promotable() && probe_disk(host, &record).await
            }
            None => false,
        }),
        Request::Confirm(volume) => Response::Confirmed(match local(host, &volume, epoch).await {
            Some((record, resource)) => {
                peers::confirms(&record, host.me(), caller, &resource)
                    && !is_forgotten(host, &record, epoch).await
            }
            None => false,
        }),
        Request::OutOfSync(volume) => {
            let local = local(host, &volume, epoch).await;
            Response::OutOfSync(local.and_then(|(_, local)| peers::out_of_sync(&local, caller)))
        }
        Request::Replication(volume) => {
            let local = local(host, &volume, epoch).await;
            let state = local.map(|(_, resource)| peers::replication(&resource, caller));
            Response::Replication(state.unwrap_or(peers::Replication::Other))
        }
        Request::CanSpare(volume) => {
            let local = local(host, &volume, epoch).await;
            let can_spare = |(record, resource)| spares(&record, host.me(), caller, &resource);
            Response::CanSpare(local.is_some_and(can_spare))
        }
    })
}

/// The resource as it is now, if the caller means this instance of the volume in this epoch. The record may be old,
/// and only its members are used.
async fn local(host: &Host, volume: &Volume, epoch: u64) -> Option<(Record, Resource)> {
    let record = host.store.cached_record(&volume.name)?;
    if record.identity.birthmark != volume.instance || host.access().epoch() != Ok(epoch) {
        return None;
    }
    let resource = host.drbd.resource(&record).await.ok()??;
    Some((record, resource))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::host::tests::host;
    use crate::volumes::sample;

    #[tokio::test]
    async fn a_host_outside_the_swarm_serves_no_records_and_confirms_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let handler = answers(host(dir.path()));
        let send = async |epoch, request: Request| {
            let body = handler("h1.s".into(), request.encode(epoch)).await;
            Response::decode(&body.unwrap()).unwrap()
        };
        let refusal = |response| match response {
            Response::Refused(message) => message,
            other => panic!("{other:?}"),
        };
        assert!(refusal(send(0, Request::Read).await).contains("not a swarm manager"));
        assert!(refusal(send(1, Request::Read).await).contains("epoch 0"));
        let db = || Volume::of(&sample::pair("db", 2));
        for (request, response) in [
            (Request::Confirm(db()), Response::Confirmed(false)),
            (Request::OutOfSync(db()), Response::OutOfSync(None)),
            (Request::CanSpare(db()), Response::CanSpare(false)),
            (Request::Probe(db()), Response::Probed(false)),
            (
                Request::Checksum(db()),
                Response::Checksum(Checksum::Unavailable),
            ),
        ] {
            assert_eq!(send(0, request).await, response);
        }
        assert_eq!(handler("h1.s".into(), "{}".into()).await, None);
    }
}
