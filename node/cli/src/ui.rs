//! `kvs ui`.

use clap::Args;
use kvs_system::config::Environment;

use crate::remote::Remote;
use crate::{CommandResult, Failure, output};

/// Open the web console in a browser, already signed in.
///
/// Runs until you press Ctrl-C. The browser reaches the node through this command, so it has the same rights as your
/// other commands and needs no token.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kvs ui                              the node that runs on this machine
  kvs ui --server https://db1         another node, with KVS_TOKEN
  kvs ui --no-browser --port 9000     for a tunnel, such as ssh -L 9000:localhost:9000")]
pub struct Ui {
    /// Local port to listen on [default: any free port]
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,

    /// Print the address and a sign-in token instead of opening a browser
    #[arg(long)]
    no_browser: bool,

    #[command(flatten)]
    remote: Remote,
}

impl Ui {
    pub async fn run(self, environment: &Environment) -> CommandResult {
        // The console could not advise to sign in again, or say why it has no token.
        if (self.remote.store_name(environment).is_some()
            || self.remote.withholds_token(environment))
            && let Err(error) = self.remote.client(environment).await?.whoami().await
            && (error.status() == Some(401) || error.tls_fault().is_some())
        {
            return Err(error.into());
        }
        let node = self.remote.console(environment).await?;
        let console = kvs_ui::Console::bind(self.port, node).await.map_err(|error| {
            Failure::new(format!("cannot listen on port {} of this machine: {error}", self.port))
        })?;
        let (url, token) = (console.url(), console.token());
        output::line(format_args!(
            "The console is at {url}\nIts token, valid until this command ends: {token}"
        ))?;
        let page = if self.no_browser { None } else { Some(console.open_browser()) };
        if let Some(Err(_)) = &page {
            output::notice(
                "no browser could be opened: open the address above, and sign in with that token",
            );
        }
        tokio::select! {
            ended = console.serve() => Ok(ended?),
            interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
        }
    }
}
