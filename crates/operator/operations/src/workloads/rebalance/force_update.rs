//! An update of a service that changes nothing and starts its tasks anew.
//!
//! The specification goes back to docker exactly as docker gave it.

use std::path::Path;

use bollard::errors::Error;
use bollard::models::ServiceUpdateStatus;
use serde_json::Value;

use crate::swarm::cluster::json::ask;

/// Tells the swarm through the engine at `socket`; gives when the update before this one began.
///
/// # Errors
/// The engine does not answer or refuses, or the service was changed by somebody else in between.
pub async fn force_update(socket: &Path, service: &str) -> Result<Option<String>, Error> {
    let mut found = ask(socket, &format!("GET /services/{service}"), "").await?;
    let before: ServiceUpdateStatus = match found["UpdateStatus"].take() {
        Value::Null => ServiceUpdateStatus::default(),
        status => serde_json::from_value(status)?,
    };
    let count = &mut found["Spec"]["TaskTemplate"]["ForceUpdate"];
    *count = (count.as_u64().unwrap_or_default() + 1).into();
    let version = &found["Version"]["Index"];
    let question =
        format!("POST /services/{service}/update?version={version}&registryAuthFrom=spec");
    ask(socket, &question, &found["Spec"].to_string()).await?;
    Ok(before.started_at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Answers the questions in their order, and gives them.
    async fn told(answers: [String; 2]) -> (Result<Option<String>, Error>, Vec<String>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let listener = tokio::net::UnixListener::bind(&path).unwrap();
        let engine = async {
            let mut questions = Vec::new();
            for answer in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut question = vec![0; 4096];
                let length = stream.read(&mut question).await.unwrap();
                question.truncate(length);
                questions.push(String::from_utf8(question).unwrap());
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
            questions
        };
        tokio::join!(force_update(&path, "web"), engine)
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_service_keeps_its_health_check_and_what_the_library_does_not_know() {
        let spec = |count: u64| {
            json!({"Name": "web", "TaskTemplate": {"ForceUpdate": count, "Novelty": 1,
                "ContainerSpec": {"Image": "web", "Healthcheck": {"Test": ["CMD", "true"]}}}})
        };
        let found = json!({"ID": "s", "Version": {"Index": 7}, "Spec": spec(2),
            "UpdateStatus": {"State": "completed", "StartedAt": "2026-01-02T03:04:05Z"}});
        let answers = [
            format!("HTTP/1.0 200 OK\r\nServer: d\r\n\r\n{found}\n"),
            "HTTP/1.0 200 OK\r\n\r\n{\"Warnings\":null}\n".to_owned(),
        ];
        let (before, questions) = told(answers).await;
        assert_eq!(before.unwrap().as_deref(), Some("2026-01-02T03:04:05Z"));
        assert!(questions[0].starts_with("GET /services/web HTTP/1.0\r\n"));
        let (head, body) = questions[1].split_once("\r\n\r\n").unwrap();
        assert!(
            head.starts_with("POST /services/web/update?version=7&registryAuthFrom=spec "),
            "{head}"
        );
        assert_eq!(serde_json::from_str::<Value>(body).unwrap(), spec(3));
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_refusal_is_in_the_engine_s_words() {
        let found = json!({"Version": {"Index": 7}, "Spec": {"TaskTemplate": {}}});
        let answers = [
            format!("HTTP/1.0 200 OK\r\n\r\n{found}"),
            "HTTP/1.0 500 Internal Server Error\r\n\r\n{\"message\":\"update out of sequence\"}"
                .to_owned(),
        ];
        let refused = told(answers).await.0.unwrap_err();
        assert!(
            matches!(&refused, Error::DockerResponseServerError { status_code: 500, message }
                if message == "update out of sequence"),
            "{refused}"
        );
    }
}
