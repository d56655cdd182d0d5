//! Zabbix's JSON-RPC API on this host.

use std::time::{Duration, Instant};

use hive_system::Program;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use crate::error::{Context as _, Result, fail};

const URL: &str = "http://127.0.0.1:10052/api_jsonrpc.php";
/// The first start creates the database.
const START_TIMEOUT: Duration = Duration::from_secs(900);

#[derive(Deserialize)]
struct Response<T> {
    result: Option<T>,
    error: Option<Fault>,
}

#[derive(Deserialize)]
struct Fault {
    data: String,
}

#[derive(Deserialize)]
struct HostId {
    hostid: String,
}

fn call<T: DeserializeOwned>(token: Option<&str>, method: &str, params: Value) -> Result<T> {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
    // Options on standard input keep secrets out of the process list. curl quotes strings as JSON does.
    let mut options = format!("data-raw = {}\n", json!(body));
    if let Some(token) = token {
        options += &format!(
            "header = {}\n",
            json!(format!("Authorization: Bearer {token}"))
        );
    }
    let curl = Program::new("curl")
        .args([
            "-fsS",
            "--noproxy",
            "*",
            "--max-time",
            "300",
            "--config",
            "-",
        ])
        .args(["--header", "Content-Type: application/json-rpc", URL]);
    match serde_json::from_str(&curl.stdin(options).text()?).context(method)? {
        Response {
            result: Some(result),
            ..
        } => Ok(result),
        Response { error, .. } => fail!(
            "Zabbix refused {method}: {}",
            error.map(|fault| fault.data).unwrap_or_default()
        ),
    }
}

/// Waits for Zabbix, then imports templates and hosts. Items and hosts that the operator added are kept.
pub fn import(password: &str, document: &str) -> Result {
    let start = Instant::now();
    while let Err(error) = call::<String>(None, "apiinfo.version", json!({})) {
        if start.elapsed() > START_TIMEOUT {
            fail!("Zabbix did not start; see `docker logs hive-zabbix`: {error}");
        }
        std::thread::sleep(Duration::from_secs(2));
    }
    let token: String = call(
        None,
        "user.login",
        json!({"username": "Admin", "password": password}),
    )?;
    let token = Some(token.as_str());
    let (create, update) = (
        json!({"createMissing": true}),
        json!({"createMissing": true, "updateExisting": true}),
    );
    let rules = json!({
        "template_groups": create, "host_groups": create, "templateLinkage": create, "hosts": update,
        "templates": update, "items": update, "triggers": update, "discoveryRules": update,
    });
    call::<IgnoredAny>(
        token,
        "configuration.import",
        json!({"format": "json", "rules": rules, "source": document}),
    )?;
    // Zabbix's predefined host would duplicate the repository host.
    let query = json!({"output": ["hostid"], "filter": {"host": "Zabbix server"}});
    for HostId { hostid } in call::<Vec<HostId>>(token, "host.get", query)? {
        call::<IgnoredAny>(token, "host.update", json!({"hostid": hostid, "status": 1}))?;
    }
    call::<IgnoredAny>(token, "user.logout", json!([])).map(drop)
}
