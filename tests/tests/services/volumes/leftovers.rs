//! What must be nowhere when a volume is gone.

use hive_tests::cluster::HOSTS;

use super::stage::Stage;

/// On each host, of a volume and the minor number of its device.
const LEFT: &str = r#"
logical=$(lvs --noheadings -o lv_name drbdvg)
docker=$(docker volume ls --format '{{.Name}}')
left() {
    ! grep -qwF -- "$1" <<< "$logical" || echo "logical volume $1"
    [ ! -e /sys/block/drbd$2 ] || echo "device $2 of $1"
    [ ! -e /etc/drbd.d/$1.res ] || echo "configuration of $1"
    ! grep -q "/var/lib/hive/volumes/$1 " /proc/self/mountinfo || echo "mount of $1"
    ! grep -qxF -- "$1" <<< "$docker" || echo "docker volume $1"
}
"#;
/// The same in the swarm.
const KNOWN: &str = r#"
records=$(docker config ls --format '{{.Name}}')
labels=$(docker node inspect --format '{{json .Spec.Labels}}' $(docker node ls -q))
left() {
    ! grep -qxF -- "hive.volume.$1" <<< "$records" || echo "record of $1"
    ! grep -qF -- "\"hive.volume.$1\"" <<< "$labels" || echo "label of $1"
}
"#;

impl Stage {
    /// The minor number of a volume's device.
    pub fn minor(&self, volume: &str) -> u64 {
        let all = self.volumes();
        let mut volumes = all["volumes"].as_array().unwrap().iter();
        let found = volumes.find(|v| v["name"] == volume);
        found.and_then(|v| v["minor"].as_u64()).unwrap()
    }

    /// Waits until nothing is left of volumes anywhere, by their names and minor numbers.
    pub fn left_nothing(&self, volumes: &[(&str, u64)]) {
        let each: String = volumes
            .iter()
            .map(|(name, minor)| format!("left {name} {minor}\n"))
            .collect();
        let what = format!("nothing to be left of {volumes:?}");
        self.cluster.eventually(&what, 120, || {
            let mut left = Vec::new();
            for host in HOSTS {
                let found = self.cluster.try_sh(host, &format!("{LEFT}{each}"))?;
                left.extend(found.lines().map(|what| format!("{host}: {what}")));
            }
            let found = self.cluster.try_sh(HOSTS[0], &format!("{KNOWN}{each}"))?;
            left.extend(found.lines().map(|what| format!("the swarm: {what}")));
            for (host, told) in self.all_reports()? {
                let mut names = volumes.iter().map(|(name, _)| *name);
                if let Some(name) = names.find(|name| told.contains_key(*name)) {
                    left.push(format!("{host} reports {name}"));
                }
            }
            match left.is_empty() {
                true => Ok(()),
                false => Err(left.join(", ")),
            }
        });
    }

    /// Nobody gave up on another.
    pub fn all_on_speaking_terms(&self) {
        let volumes = self.volumes();
        assert!(
            !volumes.to_string().contains("StandAlone"),
            "some stand alone: {volumes}"
        );
    }

    /// The swarm's documents with their versions: of what nobody touched they are as before.
    pub fn versions(&self) -> String {
        self.cluster.sh(
            HOSTS[0],
            "ids=$(docker config ls -q); [ -z \"$ids\" ] || docker config inspect --format '{{.Spec.Name}} {{.ID}} {{.Version.Index}}' $ids | sed '/^hive.history/d' | sort",
        )
    }
}
