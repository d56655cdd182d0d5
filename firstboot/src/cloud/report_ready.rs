//! Reports to Azure that the VM has booted. Without this, it reboots a VM of a generalized image.

use std::io;
use std::net::SocketAddrV4;

use super::metadata::request_with_body;

const HEADERS: &str = "x-ms-version: 2012-11-30\r\nx-ms-agent-name: hive";

pub(super) fn send(wire_server: SocketAddrV4) -> io::Result<()> {
    let goal = request_with_body(wire_server, "GET /machine?comp=goalstate", HEADERS, "")?;
    let body = goal
        .as_deref()
        .and_then(health)
        .ok_or_else(|| io::Error::other("the goal state is missing or invalid"))?;
    let headers = format!(
        "{HEADERS}\r\nContent-Type: text/xml; charset=utf-8\r\nContent-Length: {}",
        body.len()
    );
    request_with_body(wire_server, "POST /machine?comp=health", &headers, &body)?
        .map(drop)
        .ok_or_else(|| io::Error::other("the report was rejected"))
}

/// The values are copied from XML to XML, so they keep their escapes.
fn health(goal: &str) -> Option<String> {
    let text = |name: &str| goal.split_once(&format!("<{name}>"))?.1.split('<').next();
    Some(format!(
        "<Health><GoalStateIncarnation>{}</GoalStateIncarnation><Container><ContainerId>{}</ContainerId>\
         <RoleInstanceList><Role><InstanceId>{}</InstanceId><Health><State>Ready</State></Health></Role>\
         </RoleInstanceList></Container></Health>",
        text("Incarnation")?,
        text("ContainerId")?,
        text("InstanceId")?
    ))
}
