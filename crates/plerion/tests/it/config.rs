//! `plerion config`.

use crate::process::{finish, plerion};

#[test]
fn it_prints_one_key_all_keys_or_a_file() {
    let (code, one, _) = finish(plerion(&["config", "maxMessageSize"]));
    assert_eq!(code, 0);
    assert!(one.starts_with("maxMessageSize=5242880\n") && one.contains("bytes from 1024"), "{one}");

    let (code, all, _) = finish(plerion(&["config"]));
    assert_eq!(code, 0);
    assert!(all.contains(&one) && all.contains("--- Storage ---"));

    let (code, file, _) = finish(plerion(&["config", "--file"]));
    assert_eq!(code, 0);
    assert_eq!(file, include_str!("../../../../conf/standalone.conf"));
}

#[test]
fn a_key_without_effect_or_unknown_is_told_apart() {
    let (code, text, _) = finish(plerion(&["config", "zookeeperServers"]));
    assert_eq!(code, 0);
    assert!(text.contains("has no effect"), "{text}");
    let (code, _, error) = finish(plerion(&["config", "maxMesageSize"]));
    assert_eq!(code, 2);
    assert!(error.contains("did you mean maxMessageSize"), "{error}");
}

#[test]
fn check_lists_applied_ignored_and_unsupported_keys() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let check = |text: &str| {
        std::fs::write(&file, text).expect("written");
        let path = file.path().to_str().expect("UTF-8");
        let (code, listing, _) = finish(plerion(&["config", "--check", path]));
        (code, listing.replace(&format!("{path}, "), ""))
    };
    let expected = "Applied: 1\n  line 1: tokenSecretKey=********\n\
                    Ignored, at Pulsar's default: 1\n  line 2: enableBusyWait=false\n\
                    Ignored: 1\n  line 3: ignoring unknown key plugin\n\
                    Unsupported or invalid: 0\n";
    assert_eq!(check("tokenSecretKey=c2VjcmV0\nenableBusyWait=false\nplugin=1"), (0, expected.to_owned()));
    let (code, listing) = check("authorizationProvider=com.example.DenyAll");
    assert_eq!(code, 2);
    assert!(listing.contains("Unsupported or invalid: 1\n  line 1: authorizationProvider"), "{listing}");
}
