//! The ACL of nodes in BookKeeper's tree, which bookies and AutoRecovery must be able to read and write.

use zookeeper_client::{Acl, AuthId, Client, Error, Permission};

use super::security::ZookeeperSecurity;

/// Returns the configured ACL, or with a login that of the tree's `root`. Otherwise nodes are open, as in BookKeeper.
pub(super) async fn of_ledger_tree(
    client: &Client,
    root: &str,
    security: &ZookeeperSecurity,
) -> Result<Vec<Acl>, Error> {
    let open = vec![Acl::new(Permission::ALL, AuthId::anyone())];
    let mut acl = match &security.ledgers_acl {
        Some(text) => parse(text).ok_or(Error::BadArguments(&"ledgers.acl must be a list of SCHEME:ID:PERMISSIONS"))?,
        None if security.login.is_none() => open,
        None => match client.get_acl(root).await {
            Ok((acl, _)) => acl,
            Err(Error::NoNode) => open,
            Err(error) => return Err(error),
        },
    };
    if security.login.is_some() {
        if acl.iter().any(|entry| entry.scheme() == "world" && entry.permission().has(Permission::WRITE)) {
            tracing::warn!(
                event = "ledger_metadata_unprotected",
                root,
                "ledger metadata is writable by every ZooKeeper client; set ledgers.acl to restrict it"
            );
        }
        acl.push(Acl::new(Permission::ALL, AuthId::authed()));
    }
    Ok(acl)
}

fn parse(text: &str) -> Option<Vec<Acl>> {
    let entry = |entry: &str| {
        let (scheme, rest) = entry.trim().split_once(':')?;
        let (id, letters) = rest.rsplit_once(':')?;
        let granted = letters.chars().try_fold(Permission::NONE, |all, letter| Some(all | permission(letter)?))?;
        Some(Acl::new(granted, AuthId::new(scheme, id)))
    };
    text.split(',').map(entry).collect()
}

fn permission(letter: char) -> Option<Permission> {
    match letter {
        'c' => Some(Permission::CREATE),
        'd' => Some(Permission::DELETE),
        'r' => Some(Permission::READ),
        'w' => Some(Permission::WRITE),
        'a' => Some(Permission::ADMIN),
        _ => None,
    }
}
