//! Tests what connection strings mean, and which kind of error a failed connection is.

use std::assert_matches;
use std::net::TcpListener;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use wingbeat_engine::testing::Server;

use super::*;

fn read(text: &str, variables: &[(&str, &str)]) -> Result<ConnectionSettings, String> {
    let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    ConnectionSettings::new(&ConnectionParameters::parse(text, variable)?, "/default")
}

/// Returns the hosts, the user, the password, the database and the TLS mode as one string, for a comparison.
fn summary(ConnectionSettings { hosts, config, tls, .. }: ConnectionSettings) -> String {
    let hosts: Vec<_> = hosts.iter().map(|host| format!("{}:{}", host.name, host.port)).collect();
    let password = config.get_password().map(|bytes| str::from_utf8(bytes).unwrap());
    let login = [config.get_user(), password, config.get_dbname()].map(Option::unwrap_or_default);
    format!("{}|{}|{:?}", hosts.join(","), login.join("|"), tls.mode)
}

#[test]
fn both_forms_mean_what_they_mean_to_libpq() {
    for (text, expected) in [
        ("", "/default:5432||||Prefer"),
        ("postgresql:///shop", "/default:5432|||shop|Prefer"),
        (" postgres://ann:a%40b:?#+,@db:1/my%20shop\n", "db:1|ann|a@b:?#+,|my shop|Prefer"),
        ("postgres://a:1,[::1]:2,[::2],:3/", "a:1,::1:2,::2:5432,/default:3||||Prefer"),
        ("postgres://%2Frun%2Fpg:1", "/run/pg:1||||Prefer"),
        ("postgres://a@b:1/c?host=/run&port=2&user=d@e&dbname=f&", "/run:2|d@e||f|Prefer"),
        ("postgres://db?ssl=true", "db:5432||||Require"),
        ("host=a,b port=1 sslmode=disable sslmode=allow", "a:1,b:1||||Allow"),
        (r"user = ann password='a \'b\\'dbname=my\ shop host=''", r"/default:5432|ann|a 'b\|my shop|Prefer"),
        ("hostaddr=::1,10.0.0.1 port=,2", "::1:5432,10.0.0.1:2||||Prefer"),
        ("host=db sslrootcert=system", "db:5432||||VerifyFull"),
        // The following strings have the forms that Neon, Supabase, Heroku, RDS and Cloud SQL (two forms) give to their
        // users.
        ("postgresql://u:p@ep-1.test/db?sslmode=require&channel_binding=require", "ep-1.test:5432|u|p|db|Require"),
        ("postgres://u.ref:p@pool.test:6543/db?pgbouncer=true&supa=base-pooler.x", "pool.test:6543|u.ref|p|db|Prefer"),
        ("postgres://u:p@ec2-1.test:5432/d1", "ec2-1.test:5432|u|p|d1|Prefer"),
        ("host=a sslmode=verify-full sslrootcert=b.pem password=a:1/?A=c&B=%2F", "a:5432||a:1/?A=c&B=%2F||VerifyFull"),
        ("postgresql://u:p@/db?host=/cloudsql/a:b:c", "/cloudsql/a:b:c:5432|u|p|db|Prefer"),
        ("sslmode=verify-ca sslrootcert=a sslcert=b sslkey=c hostaddr=10.0.0.1", "10.0.0.1:5432||||VerifyCa"),
    ] {
        assert_eq!(read(text, &[]).map(summary).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn the_urls_of_ecto_and_sqlalchemy_mean_what_they_mean_there() {
    for (text, expected) in [
        ("ecto://u:p@db/shop?pool_size=10&timeout=15000&ssl=false", "db:5432|u|p|shop|Disable"),
        ("ecto://u@localhost:1/shop?socket_dir=/run/pg", "/run/pg:1|u||shop|Prefer"),
        ("postgis://u:a+b@db/shop", "db:5432|u|a+b|shop|Prefer"),
        ("postgresql+asyncpg://db?ssl=verify-ca&prepared_statement_cache_size=0", "db:5432||||VerifyCa"),
        ("postgresql+psycopg_async://db?password=a+b%2B", "db:5432||a b+||Prefer"),
        ("postgresql://db?password=a+b", "db:5432||a+b||Prefer"),
        ("postgresql+psycopg2://u@/shop?host=a:1&host=b&host=[::1]:3", "a:1,b:5432,::1:3|u||shop|Prefer"),
        ("postgresql+psycopg2://?host=a&host=b&port=1", "a:1,b:1||||Prefer"),
        ("postgresql://?host=a:1&host=b:2", "a:1,b:2||||Prefer"),
        // libpq accepts the following URLs, so they keep the meaning that they have for libpq.
        ("postgresql://?host=a&host=b", "b:5432||||Prefer"),
        ("postgresql://?host=::1", "::1:5432||||Prefer"),
        ("postgresql://?host=/run/a:1", "/run/a:1:5432||||Prefer"),
    ] {
        assert_eq!(read(text, &[]).map(summary).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn the_parameter_ssl_never_weakens_tls() {
    use settings::Roots;

    for (text, mode, roots) in [
        ("postgres://db?sslmode=verify-full&ssl=true", TlsMode::VerifyFull, Roots::Default),
        ("postgres://db?sslmode=require&ssl=false", TlsMode::Require, Roots::Default),
        ("postgres://db?ssl=require&sslmode=prefer", TlsMode::Require, Roots::Default),
        ("ecto://db/shop?ssl=true", TlsMode::VerifyFull, Roots::System),
        ("ecto://db/shop?ssl=true&sslrootcert=ca.pem", TlsMode::VerifyFull, Roots::File("ca.pem".into())),
        ("ecto://db/shop?ssl=true&sslmode=require", TlsMode::Require, Roots::Default),
    ] {
        let tls = read(text, &[]).unwrap().tls;
        assert!(tls.mode == mode && tls.roots == roots, "{text}");
    }
    assert_eq!(read("postgres://db?ssl=false", &[("PGSSLMODE", "require")]).unwrap().tls.mode, TlsMode::Require);
}

#[test]
fn variables_give_what_the_string_leaves_out() {
    let variables = [("PGHOST", "h"), ("PGPORT", "1"), ("PGUSER", "u"), ("PGPASSWORD", "p"), ("PGSSLMODE", "require")];
    for (text, expected) in [
        ("postgres://", "h:1|u|p||Require"),
        ("postgres://ann:@db/shop?sslmode=disable", "db:1|ann|p|shop|Disable"),
        ("host='' password=''", "/default:1|u|||Require"),
    ] {
        assert_eq!(read(text, &variables).map(summary).as_deref(), Ok(expected), "{text}");
    }
    assert!(read("", &[("PGSSLCRL", "file")]).map(summary).unwrap_err().contains("PGSSLCRL) is not supported"));
}

#[test]
fn there_is_always_a_timeout() {
    for (text, seconds) in [("", 5), ("connect_timeout=9", 9), ("connect_timeout=0", 5), ("connect_timeout=-1", 5)] {
        assert_eq!(read(text, &[]).unwrap().timeout.as_secs(), seconds, "{text}");
    }
}

#[test]
fn errors_name_the_mistake_and_never_the_password() {
    for (text, expected) in [
        ("u:s3cr3t@db/shop", "expected a URL"),
        ("jdbc:postgresql://u:s3cr3t@db?ssl=true", "expected a URL"),
        ("mysql+pymysql://u:s3cr3t@db", "expected a URL"),
        ("ecto://u:s3cr3t@db?ssl=yes", "one of true, false, disable"),
        ("ecto://u:s3cr3t@db?ssl_opts=a", "unknown parameter ssl_opts;"),
        ("ecto://u:s3cr3t@db?socket_dir=run", "an absolute path for socket_dir"),
        ("postgres://?host=a:1&port=2", "in both forms"),
        ("postgres://?host=u:s3cr3t", "for host"),
        ("postgres://u:a@s3cr3t@db", "percent-encode"),
        ("postgres://u:1/s3cr3t@db", "percent-encode"),
        ("postgres://u:1/?s3cr3t=@db", "percent-encode"),
        ("postgres://u:s3cr3t%@db", "percent-encode"),
        ("postgres://db:1?password=a@s3cr3t", "percent-encode"),
        ("postgres://u:s3cr3t%00@db", "zero byte"),
        ("postgres://u:s3cr3t", "65535 for port"),
        ("postgres://[::1", "IPv6"),
        ("postgres://u:s3cr3t@db?sslmod=require", "unknown parameter sslmod;"),
        ("password=a s3cr3t=b", "single quotes"),
        ("password='s3cr3t", "closing quote"),
        ("user= password=s3cr3t", "another parameter"),
        ("user=u;Password=s3cr3t", "another parameter"),
        ("dbname=postgres://u:s3cr3t@db", "another parameter"),
        ("host=u:s3cr3t@db", "for host"),
        ("host=a,b port=1,2,3", "as many as hosts"),
        ("host=a,b hostaddr=::1", "as many addresses"),
        ("sslmode=", "verify-full for sslmode (or PGSSLMODE)"),
        ("sslrootcert=system sslmode=require", "needs sslmode=verify-full"),
        ("sslnegotiation=direct", "needs sslmode=require"),
        ("gssencmode=require", "GSSAPI is not supported"),
        ("require_auth=md5", "is not supported"),
        ("target_session_attrs=standby", "a node must write"),
        ("connect_timeout=5s", "a whole number"),
    ] {
        let error = read(text, &[]).map(summary).expect_err(text);
        assert!(error.contains(expected) && !error.contains("s3cr3t"), "{text}: {error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn any_password_can_be_written_in_both_forms(password in "[ -~\t\nä😀]{1,20}") {
        let url = format!("postgres://u:{}@db", utf8_percent_encode(&password, NON_ALPHANUMERIC));
        let pairs = format!("user=u password='{}' host=db", password.replace('\\', r"\\").replace('\'', r"\'"));
        for text in [url, pairs] {
            prop_assert_eq!(read(&text, &[]).map(summary), Ok(format!("db:5432|u|{password}||Prefer")));
        }
    }

    #[test]
    fn a_password_without_its_escapes_is_never_shown(password in r"(ZZ|77|[@/?&=]|[:,%#' \\\[\]]){1,8}") {
        for form in ["postgres://u:*@db/shop", "postgres://db?password=*", "postgres:///a?password=*", "password=* user=u"] {
            let shown = match read(&form.replace('*', &password), &[]) {
                Ok(settings) => format!("{:?} {:?}", settings.config.clone(), Dialer(settings)),
                Err(error) => error,
            };
            prop_assert!(!shown.contains("ZZ") && !shown.contains("77"), "{form}: {shown}");
        }
    }
}

async fn connect(text: &str) -> Result<Client, ConnectError> {
    let (client, wire) = Dialer(read(text, &[]).unwrap()).connect().await?;
    tokio::spawn(wire);
    Ok(client)
}

#[tokio::test]
async fn an_error_of_the_server_is_one_line_with_its_hint() {
    let Some(server) = Server::postgres("") else { return };
    let client = connect(&format!("{}?options=-c%20a.b%3Dc", server.url())).await.unwrap();
    let raise = "DO $$ BEGIN RAISE E'%\\n%', current_setting('application_name'), current_setting('a.b') \
                 USING HINT = 'a hint', DETAIL = 'a row'; END $$";
    assert_eq!(describe(&client.batch_execute(raise).await.unwrap_err()).to_string(), "wingbeat c (a hint)");
}

#[tokio::test]
async fn only_a_wrong_setting_is_a_refusal() {
    let Some(mut server) = Server::postgres("") else { return };
    let Some(pooler) = Server::pgbouncer(&server) else { return };
    connect(&pooler.url()).await.unwrap();
    for url in [server.url(), pooler.url()] {
        for query in ["user=absent", "options=-cabsent=1", "sslmode=require", "channel_binding=require"] {
            let result = connect(&format!("{url}?{query}")).await;
            assert!(matches!(result, Err(ConnectError::Refused(_))), "{url}?{query}: {result:?}");
        }
    }
    server.kill();
    assert!(matches!(connect(&server.url()).await, Err(ConnectError::Unreachable(_))));
}

#[tokio::test]
async fn a_server_that_is_starting_is_unreachable() {
    use std::io::{self, Write as _};

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("postgres://u@{}?sslmode=disable", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.write_all(b"E\0\0\0\x20SFATAL\0C57P03\0Mstarting up\0\0").unwrap();
        io::copy(&mut stream, &mut io::sink())
    });
    let error = connect(&url).await.unwrap_err();
    assert_matches!(&error, ConnectError::Unreachable(it) if it.to_string().ends_with("starting up"));
}

#[tokio::test(start_paused = true)]
async fn each_silent_host_gets_its_own_timeout() {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [a, b] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    let start = tokio::time::Instant::now();
    let Err(ConnectError::Unreachable(error)) = connect(&format!("postgres://u@{a},{b}")).await else { panic!() };
    let silence = "no answer within 5s (check that the port leads to a running PostgreSQL)";
    assert_eq!(error.to_string(), format!("{a}: {silence}; {b}: {silence}"));
    assert_eq!(start.elapsed().as_secs(), 10);
}

/// PostgreSQL is not needed for a handshake, so this test plays the server.
#[tokio::test]
async fn a_root_certificate_must_be_valid_now() {
    use std::io::{Read as _, Write as _};

    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};

    let (root_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let root = |from, to| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, "root");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params.not_before, params.not_after) = (date_time_ymd(from, 1, 1), date_time_ymd(to, 1, 1));
        params
    };
    let (expired, current, early) = (root(1990, 2000), root(2000, 4000), root(4000, 4001));
    let certificate = CertificateParams::default().signed_by(&key, &Issuer::from_params(&current, &root_key)).unwrap();
    let config = wingbeat_tls::server_config(vec![certificate.der().clone()], key.serialize_der().try_into().unwrap());
    let config = std::sync::Arc::new(config.unwrap());
    let folder = wingbeat_testkit::Folder::new("roots");
    for (roots, is_trusted) in [(&[&expired][..], false), (&[&early], false), (&[&expired, &current], true)] {
        let pem = |root: &&CertificateParams| {
            let body =
                base64::Engine::encode(&base64::prelude::BASE64_STANDARD, root.self_signed(&root_key).unwrap().der());
            format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
        };
        let file = folder.write("root.crt", roots.iter().map(pem).collect::<String>());
        let (listener, config) = (TcpListener::bind("127.0.0.1:0").unwrap(), config.clone());
        let port = listener.local_addr().unwrap().port();
        let handshake = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.read_exact(&mut [0; 8]).and_then(|()| stream.write_all(b"S")).unwrap();
            rustls::ServerConnection::new(config).unwrap().complete_io(&mut stream).is_ok()
        });
        let file = utf8_percent_encode(file.to_str().unwrap(), NON_ALPHANUMERIC);
        let error =
            connect(&format!("postgres://u@127.0.0.1:{port}?sslmode=verify-ca&sslrootcert={file}")).await.unwrap_err();
        assert_eq!(handshake.join().unwrap(), is_trusted, "{error}");
        let is_advised =
            matches!(&error, ConnectError::Refused(it) if it.to_string().contains("root certificate has expired"));
        assert_eq!(is_advised, !is_trusted, "{error}");
    }
}
