//! The project's roles and quotas.

use anyhow::Result;
use serde_json::Value;

use super::client::Service::{Compute, Network, Volume};
use super::client::member;
use super::{Openstack, instance};
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::resource::{Kind, Resource};

/// Policies differ between clouds and cannot be read. By default, every role but `reader` may write.
pub fn permissions(cloud: &Openstack<'_>) -> Result<Permissions> {
    let roles = Vec::from_iter(cloud.session.roles.iter().map(|role| role.name.as_str()));
    Ok(Permissions {
        tested: format!("roles: {}; OpenStack has no dry run", roles.join(", ")),
        missing: Vec::from_iter((roles == ["reader"]).then(|| "the role `member`".to_owned())),
    })
}

pub fn list(cloud: &Openstack<'_>, new: &[Resource]) -> Result<Vec<Quota>> {
    let count = |kind| new.iter().filter(|resource| resource.kind == kind).count() as u64;
    let (mut cpus, mut memory, mut gib) = (0, 0, 0);
    for resource in new.iter().filter(|r| r.kind == Kind::Instance) {
        let machine = cloud.spec.machine(&resource.name)?;
        let flavor = instance::flavor(cloud, machine.instance_type)?;
        cpus += flavor.vcpus;
        memory += flavor.ram;
        gib += machine.disk_gib + machine.mirror_gib.unwrap_or_default();
    }
    let limits = |service| member::<Value>(&cloud.get(service, "limits")?, "limits");
    let (nova, cinder) = (limits(Compute)?, limits(Volume)?);
    let (nova, cinder) = (&nova["absolute"], &cinder["absolute"]);
    let path = format!("quotas/{}/details", cloud.session.project.id);
    let neutron: Value = member(&cloud.get(Network, &path)?, "quota")?;
    let all = [
        (
            "instances",
            &nova["totalInstancesUsed"],
            &nova["maxTotalInstances"],
            count(Kind::Instance),
        ),
        (
            "vCPUs",
            &nova["totalCoresUsed"],
            &nova["maxTotalCores"],
            cpus,
        ),
        (
            "MiB of memory",
            &nova["totalRAMUsed"],
            &nova["maxTotalRAMSize"],
            memory,
        ),
        (
            "GiB of volumes",
            &cinder["totalGigabytesUsed"],
            &cinder["maxTotalVolumeGigabytes"],
            gib,
        ),
        (
            "floating IPs",
            &neutron["floatingip"]["used"],
            &neutron["floatingip"]["limit"],
            count(Kind::Address),
        ),
    ];
    // A limit of -1 is none.
    let quota = |(name, used, limit, needed): (&str, &Value, &Value, u64)| {
        Some(Quota {
            name: name.to_owned(),
            used: used.as_u64()?,
            limit: limit.as_u64()?,
            needed,
        })
    };
    Ok(all.into_iter().filter_map(quota).collect())
}
