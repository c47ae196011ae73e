//! A node whose data key a vault has: the real server where there is one, and one that answers wrongly or not at all.
//!
//! The real server is the program that `ZYFLOW_VAULT` names, Vault or `OpenBao`; without it that part is left out, and says so.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use anyhow::{Context, ensure};
use zyflow_tests::spare::free_addresses;
use zyflow_tests::{Harness, check, text, until};

const TOKEN: &str = "root-of-a-test";

/// Takes the key file out of a node's configuration, and names a vault.
fn with_vault(harness: &Harness, node: u64, address: &str, token: &str, ca: Option<&Path>) -> anyhow::Result<()> {
    let token_file = harness.folder().join("token");
    std::fs::write(&token_file, format!("{token}\n"))?;
    std::fs::set_permissions(&token_file, std::fs::Permissions::from_mode(0o600))?;
    let path = harness.cluster.layout().config(node);
    let config = text(&path);
    let kept =
        config.split("\n[vault]").next().unwrap_or_default().lines().filter(|line| !line.starts_with("key_file"));
    let kept: Vec<&str> = kept.collect();
    let ca = ca.map_or_else(String::new, |ca| format!("ca = \"{}\"\n", ca.display()));
    let vault = format!(
        "\n[vault]\naddress = \"{address}\"\npath = \"secret/data/zyflow\"\ntoken_file = \"{}\"\n{ca}",
        token_file.display()
    );
    Ok(std::fs::write(path, format!("{}\n{vault}", kept.join("\n")))?)
}

fn key_file(harness: &Harness) -> PathBuf {
    harness.cluster.layout().dir().join("keys/data.key")
}

/// The real server, on loopback, in memory, with TLS.
struct Vault {
    program: PathBuf,
    address: String,
    ca: PathBuf,
    child: Child,
}

impl Vault {
    fn start(program: PathBuf, folder: &Path) -> anyhow::Result<Self> {
        let [listen] = free_addresses()?;
        let child = Command::new(&program)
            .args(["server", "-dev", "-dev-tls", "-dev-no-store-token"])
            .arg(format!("-dev-root-token-id={TOKEN}"))
            .arg(format!("-dev-listen-address={listen}"))
            .arg(format!("-dev-tls-cert-dir={}", folder.display()))
            .env("HOME", folder)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let ca = std::fs::read_dir(folder)?.count();
        ensure!(ca == 0, "a folder of its own");
        Ok(Self { program, address: format!("https://{listen}"), ca: folder.join("vault-ca.pem"), child })
    }

    fn ask(&self, args: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new(&self.program);
        for name in ["VAULT", "BAO"] {
            command.env(format!("{name}_ADDR"), &self.address).env(format!("{name}_CACERT"), &self.ca);
            command.env(format!("{name}_TOKEN"), TOKEN);
        }
        let output = command.args(args).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn signal(&self, signal: &str) -> anyhow::Result<()> {
        ensure!(Command::new("kill").args([signal, &self.child.id().to_string()]).status()?.success());
        Ok(())
    }
}

impl Drop for Vault {
    fn drop(&mut self) {
        // One that has ended already can't be killed, and is gone all the same.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vault_has_the_data_key() -> anyhow::Result<()> {
    let Some(program) = std::env::var_os("ZYFLOW_VAULT") else {
        zyflow_testkit::skip("ZYFLOW_VAULT names no Vault or OpenBao program");
        return Ok(());
    };
    let mut harness = Harness::start(1).await?;
    let folder = harness.folder().join("vault");
    std::fs::create_dir(&folder)?;
    let vault = Vault::start(program.into(), &folder)?;
    until("the vault", || vault.ask(&["status"]).is_ok()).await?;
    let old = key_file(&harness).display().to_string();
    vault.ask(&["kv", "put", "-mount=secret", "zyflow", &format!("data_key=@{old}")])?;
    let policy = folder.join("node.hcl");
    std::fs::write(&policy, "path \"secret/data/zyflow\" { capabilities = [\"read\"] }")?;
    vault.ask(&["policy", "write", "zyflow-node", policy.to_str().context("a path")?])?;
    let token = vault.ask(&["token", "create", "-policy=zyflow-node", "-field=token"])?;

    let is_new = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("the level of a new cluster", is_new).await?;
    harness.cluster.stop_node(1).await?;
    std::fs::remove_file(key_file(&harness))?;
    with_vault(&harness, 1, &vault.address, token.trim(), Some(&vault.ca))?;
    // It doesn't answer: the node waits, and says for what.
    vault.signal("-STOP")?;
    let log = harness.cluster.layout().log(1);
    let restarting = async {
        until("the node says what it waits for", || text(&log).contains("the node waits for its data key")).await?;
        vault.signal("-CONT")
    };
    let (restarted, told) = tokio::join!(harness.cluster.restart(1), restarting);
    restarted?;
    told?;

    // While it runs it doesn't need the vault.
    vault.signal("-STOP")?;
    until("a write", || harness.zyflow(&["point", "create", "kept"]).is_ok_and(|said| said.code == 0)).await?;
    vault.signal("-CONT")?;

    // A new key goes the same way.
    let new = harness.folder().join("new.key");
    let new = new.to_str().context("a path")?;
    until("a new key", || harness.zyflow(&["key", "rotate", "--key", new]).is_ok_and(|said| said.code == 0)).await?;
    vault.ask(&["kv", "put", "-mount=secret", "zyflow", &format!("data_key=@{new}")])?;
    let pid = harness.cluster.pid(1).context("it runs")?;
    ensure!(Command::new("kill").args(["-HUP", &pid.to_string()]).status()?.success());
    let is_alone = || harness.zyflow(&["key", "status"]).is_ok_and(|said| said.out.lines().count() == 2);
    until("the old key is gone", is_alone).await?;
    harness.cluster.stop_node(1).await?;
    harness.cluster.restart(1).await?;
    until("the point", || harness.zyflow(&["point", "list"]).is_ok_and(|said| said.out.contains("kept"))).await
}

/// A server that gives each caller the answer of the moment.
fn answering(answer: &Arc<Mutex<String>>) -> anyhow::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = format!("http://{}", listener.local_addr()?);
    let answer = Arc::clone(answer);
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let answer = answer.lock().map(|answer| answer.clone()).unwrap_or_default();
            let done = stream.and_then(|stream| give(stream, &answer));
            // Whoever asked may be gone.
            drop(done);
        }
    });
    Ok(address)
}

fn give(mut stream: TcpStream, answer: &str) -> std::io::Result<()> {
    let mut request = [0; 4096];
    let _read = stream.read(&mut request)?;
    stream.write_all(answer.as_bytes())
}

fn response(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vault_that_answers_wrongly_is_told_from_one_that_is_away() -> anyhow::Result<()> {
    let mut harness = Harness::start(1).await?;
    let answer = Arc::new(Mutex::new(String::new()));
    let address = answering(&answer)?;
    let set = |new: String| *answer.lock().expect("nobody panics with it") = new;
    harness.cluster.stop_node(1).await?;
    with_vault(&harness, 1, &address, "a-token", None)?;
    let config = harness.cluster.layout().config(1);
    let run = || {
        let output = Command::new(zyflow_tests::binary("zyflowd")?).args(["run", "--config"]).arg(&config).output()?;
        zyflow_tests::said(&output)
    };
    let wrong = [
        (response("403 Forbidden", "{\"errors\":[\"permission denied\"]}"), "its policy doesn't let it read"),
        (response("404 Not Found", "{\"errors\":[]}"), "nothing is stored there"),
        (response("200 OK", "<html>hello</html>"), "the answer isn't JSON"),
        (response("200 OK", "{\"data\":{\"data\":{\"other\":\"x\"},\"metadata\":{}}}"), "it is missing"),
        (response("200 OK", "{\"data\":{\"data\":{\"data_key\":7},\"metadata\":{}}}"), "it isn't text"),
        (response("200 OK", "{\"data\":{\"data_key\":\"no key\"}}"), "isn't a data key"),
    ];
    for (answer, expected) in wrong {
        set(answer);
        check(&run()?, 1, &["the data key can't be used", expected]);
    }
    // Sealed, cut off, or far too long: it may be better in a moment.
    let log = harness.cluster.layout().log(1);
    let key = std::fs::read_to_string(key_file(&harness))?;
    let good = serde_json::json!({ "data": { "data": { "data_key": key }, "metadata": {} } });
    set(response("503 Service Unavailable", "{\"errors\":[\"Vault is sealed\"]}"));
    let healing = async {
        until("the node says that the vault is sealed", || text(&log).contains("it is sealed, or starting")).await?;
        set(format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(1 << 20)));
        until("the node says that it got too much", || text(&log).contains("length limit exceeded")).await?;
        set(response("200 OK", &good.to_string()));
        anyhow::Ok(())
    };
    let (restarted, told) = tokio::join!(harness.cluster.restart(1), healing);
    told?;
    restarted?;
    until("the node serves", || harness.zyflow(&["task", "list"]).is_ok_and(|said| said.code == 0)).await?;

    // A running node that is told to ask goes on asking, as its breaker allows, until it has an answer.
    set(response("503 Service Unavailable", "{}"));
    let pid = harness.cluster.pid(1).context("it runs")?;
    ensure!(Command::new("kill").args(["-HUP", &pid.to_string()]).status()?.success());
    let is_closed = || harness.json(&["status"]).ok().map(|status| status[0]["breakers"]["vault"] == "closed");
    until("the breaker opens", || is_closed() == Some(false)).await?;
    set(response("200 OK", &good.to_string()));
    until("the breaker closes", || is_closed() == Some(true)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_token_is_reported_before_a_restart() -> anyhow::Result<()> {
    let mut harness = Harness::start(1).await?;
    let good = serde_json::json!({
        "data": { "data_key": text(&key_file(&harness)), "ttl": 2, "renewable": true },
        "auth": { "lease_duration": 2, "renewable": true },
    });
    let answer = Arc::new(Mutex::new(response("200 OK", &good.to_string())));
    harness.cluster.stop_node(1).await?;
    with_vault(&harness, 1, &answering(&answer)?, "a-token", None)?;
    harness.cluster.restart(1).await?;
    until("a healthy node", || harness.zyflow(&["doctor"]).is_ok_and(|said| said.code == 0)).await?;

    *answer.lock().map_err(|_| anyhow::anyhow!("the mock has panicked"))? = response("403 Forbidden", "{}");
    until("a finding", || harness.zyflow(&["doctor"]).is_ok_and(|said| said.out.contains("could not restart"))).await?;
    let mut online = Command::new(zyflow_tests::binary("zyflowd")?);
    online.args(["check", "--online", "--config"]).arg(harness.cluster.layout().config(1));
    check(&zyflow_tests::said(&online.output()?)?, 1, &["expired"]);
    Ok(())
}
