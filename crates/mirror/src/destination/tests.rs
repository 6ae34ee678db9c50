use super::*;
use std::ffi::OsString;

fn parse(to: &str, variables: &[(&str, &str)]) -> Result<Destination, Error> {
    let environment =
        |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| OsString::from(value));
    Destination::parse_in(to, &environment)
}

#[test]
fn the_password_is_in_no_message() {
    let good = parse("postgresql://ada:s3cret@db:5433/shop?sslmode=require", &[]).expect("valid");
    assert_eq!(format!("{good} {good:?}"), "db:5433/shop Destination(db:5433/shop)");
    for to in [
        "mysql://ada:s3cret@db/shop",
        "ada:s3cret@db/shop",
        "postgresql://ada:s3cret",
        "postgresql://ada:x@s3cret@db/shop",
        "postgresql://ada:x@y/s3cret@db/shop",
        "postgresql://ada:x@y?s3cret@db/shop",
        "postgresql://db/shop?password=x&s3cret=y",
        "postgresql://ada:s3cret@db/shop?sslmode=s3cret",
        "password=x s3cret host=db",
        "password=x s3cret=y",
        "password='s3cret",
    ] {
        let refused = parse(to, &[]).expect_err(to);
        assert!(matches!(&refused, Error::Usage(text) if !text.contains("s3cret")), "{refused}");
    }
}

#[test]
fn the_password_of_the_url_beats_that_of_the_environment() {
    for (to, password) in [
        ("postgres://ada:a%40b@db", "a@b"),
        ("postgres://ada:a?b@db", "a?b"),
        ("postgres://ada:a/b@db/shop", "a/b"),
        ("postgres://db:5433/shop?password=a@b", "a@b"),
        (r"host=db password = 'a \'b\\'", r"a 'b\"),
        ("postgres://ada@db", "outside"),
    ] {
        let destination = parse(to, &[("PGPASSWORD", "outside")]).expect(to);
        assert_eq!(destination.login.password(&destination.hosts[0]), Ok(Some(password.into())), "{to}");
    }
}

#[test]
fn the_environment_supplies_what_the_url_lacks() {
    let variables = [("PGHOST", "outside"), ("PGPORT", "6000"), ("PGUSER", "ada")];
    for (to, shown) in [
        ("postgresql://", "outside:6000/ada"),
        ("shop", "outside:6000/shop"),
        ("postgresql://:1/shop", "outside:1/shop"),
        ("postgresql://[::1]:1,db/shop", "::1:1,db:5432/shop"),
        ("postgresql://db:1/shop?host=a,b&port=2&dbname=other", "a:2,b:2/other"),
        ("postgresql://%2Fsockets/a%20b", "/sockets:6000/a b"),
        ("host='' hostaddr=127.0.0.1 user=bob", "127.0.0.1:6000/bob"),
    ] {
        assert_eq!(parse(to, &variables).expect(to).to_string(), shown);
    }
}

#[test]
fn another_machine_is_verified_unless_a_mode_is_chosen() {
    for (to, variables, mode) in [
        ("host=db", &[][..], Mode::VerifyFull),
        ("host=192.0.2.1", &[], Mode::VerifyFull),
        ("host=localhost.example", &[], Mode::VerifyFull),
        ("host=localhost hostaddr=192.0.2.1", &[], Mode::VerifyFull),
        ("host=localhost,db", &[], Mode::VerifyFull),
        ("host=db ssl=true", &[], Mode::VerifyFull),
        ("", &[("PGHOST", "db"), ("PGSSLMODE", ""), ("PGREQUIRESSL", "1")], Mode::VerifyFull),
        ("host=db sslmode=prefer", &[], Mode::Prefer),
        ("host=db", &[("PGSSLMODE", "disable")], Mode::Disable),
        ("host=LocalHost,127.0.0.2,::1,::ffff:127.0.0.1,/sockets", &[], Mode::Prefer),
        ("host=db hostaddr=127.0.0.1", &[], Mode::Prefer),
    ] {
        assert_eq!(parse(&format!("user=ada {to}"), variables).expect(to).tls.mode, mode, "{to}");
    }
    let unnamed = parse("user=ada hostaddr=192.0.2.1", &[]).expect_err("no name to verify").to_string();
    assert!(unnamed.contains("name in host") && unnamed.contains("sslmode=require"), "{unnamed}");
}

#[test]
fn older_names_of_sslmode_demand_tls_and_weaken_nothing() {
    for (query, variables, mode) in [
        ("ssl=true", &[][..], Mode::Require),
        ("sslmode=disable&requiressl=1", &[], Mode::Require),
        ("sslmode=verify-full&ssl=true&requiressl=0", &[], Mode::VerifyFull),
        ("", &[("PGREQUIRESSL", "1")], Mode::Require),
        ("", &[("PGREQUIRESSL", "1"), ("PGSSLMODE", "allow")], Mode::Allow),
    ] {
        assert_eq!(parse(&format!("postgresql://ada@%2Fsockets?{query}"), variables).expect(query).tls.mode, mode);
    }
}

#[test]
fn a_setting_that_cannot_be_honoured_is_refused_by_its_name() {
    for parameter in [
        "channel_binding=always",
        "connect_timeout=5s",
        "gssencmode=require",
        "hostaddr=db",
        "min_protocol_version=3.2",
        "no_such_parameter=1",
        "oauth_issuer=x",
        "port=1,2",
        "replication=database",
        "require_auth=md5,!password",
        "scram_client_key=x",
        "ssl_max_protocol_version=TLSv1.1",
        "sslcrl=revoked.crl",
        "sslmode=",
        "sslnegotiation=direct",
        "sslrootcert=/no/such/file",
        "target_session_attrs=standby",
        "user=a%00b",
    ] {
        let refused = parse(&format!("postgresql://ada:pw@localhost/shop?{parameter}"), &[]).expect_err(parameter);
        assert!(refused.to_string().contains(parameter.split('=').next().unwrap()), "{parameter}: {refused}");
    }
    let refused = parse("postgresql://ada@db", &[("PGGSSENCMODE", "require")]).expect_err("no GSSAPI");
    assert!(refused.to_string().starts_with("gssencmode in PGGSSENCMODE cannot be used"), "{refused}");
}
