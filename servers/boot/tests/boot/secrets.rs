//! Documents that have secrets.

use super::*;
use onward_node::{BoxFuture, CallError, Secrets, Unsealed};

/// Opens every secret as its name and a word.
pub(super) struct Opened;

impl Secrets for Opened {
    fn read(
        &self,
        names: Vec<String>,
        _: String,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Unsealed>, CallError>> {
        let value = |name: String| (name.clone(), Unsealed(format!("{name} opened").into_bytes()));
        Box::pin(async move { Ok(names.into_iter().map(value).collect()) })
    }

    fn keep(&self, _: &str, _: &[u8]) -> Result<onward_statemachine::secrets::Command, CallError> {
        unreachable!("nothing stores a secret")
    }

    fn own(&self, name: &str) -> Result<Unsealed, CallError> {
        Err(CallError::Permanent(format!("no secret {name}")))
    }
}

#[tokio::test]
async fn a_document_with_secrets_is_given_once_for_a_boot_that_was_announced() {
    let site = Site::new().await;
    site.template("all", Kind::UserData, "", "password: {{ secret('root') }}\n")
        .await;
    let mut context = site.0.context();
    context.secrets = Some(Arc::new(Opened));
    let get = async |address: [u8; 4], method: &str, query: &str| {
        let request = Request::builder()
            .method(method)
            .uri(format!("/boot/v1/cloud-init/SN%201/user-data{query}"))
            .header(header::HOST, "boot.test:7400")
            .extension(Client(address.into()));
        let request = request.body(Body::empty()).unwrap();
        let response = router(context.clone(), None, false)
            .oneshot(request)
            .await
            .unwrap();
        let status = response.status().as_u16();
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    };
    let own = [10, 69, 0, 66];
    let (status, reason) = get(own, "GET", "").await;
    assert!(
        status == 403 && reason.contains("onward boot announce"),
        "{reason}"
    );
    let serial = Serial::new("SN 1");
    site.accept(Command::Boots(boots::Command::Announce { serial }))
        .await;
    let (status, reason) = get([10, 69, 0, 67], "GET", "").await;
    assert!(
        status == 403 && reason.contains("assigned IP address"),
        "{reason}"
    );
    let shown = (200, "password: (secret root)\n".to_owned());
    assert_eq!(
        get([10, 0, 0, 9], "GET", "?consistency=linearizable").await,
        shown
    );
    assert_eq!(get(own, "HEAD", "").await.0, 200);
    assert_eq!(
        get(own, "GET", "").await,
        (200, "password: root opened\n".to_owned())
    );
    let (status, reason) = get(own, "GET", "").await;
    assert!(
        status == 403 && reason.contains("already served once"),
        "{reason}"
    );
}
