//! `onward git-credential`: a Git credential helper that supplies the saved login (see gitcredentials(7)).

use crate::shell::{Environment, Output, Result, urls};
use clap::Args;
use onward_api_client::client::Url;

/// Arguments of `git-credential`.
#[derive(Debug, Args)]
pub struct GitCredential {
    /// The operation that Git requests. Only `get` has an effect
    operation: String,
}

/// The server that Git needs credentials for.
fn server(request: &str) -> Option<Url> {
    let field = |name: &str| request.lines().find_map(|line| line.strip_prefix(name));
    format!("{}://{}", field("protocol=")?, field("host=")?)
        .parse()
        .ok()
}

/// Prints nothing for any other server, so that Git tries its next helper.
pub(crate) fn run(environment: &Environment, output: &mut Output, arguments: &GitCredential) -> Result {
    let request = output.read_input()?;
    let (Some(server), Some(login)) = (server(&String::from_utf8_lossy(&request)), environment.login()?)
    else {
        return Ok(());
    };
    let is_own = urls(&login.servers)?
        .iter()
        .any(|own| own.origin() == server.origin());
    if arguments.operation == "get" && is_own {
        output.bytes(format!("username=onward\npassword={}\n", login.token).as_bytes())?;
    }
    Ok(())
}
