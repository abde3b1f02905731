//! What a client sees when its proxy changes a name, a password or a certificate.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpStream, UdpSocket};

use super::access::AccessChange;
use super::issuer::PASSWORD_FILE;
use super::security_tests::{connect, is_served, plaintext_broker, proxy_to, user, with_login};
use super::{AccessFault, DeadAddress, Issuer, KafkaProxy, LookupFault, NameServer, ProxyConfig};
use chaos_common::ids::{BrokerId, HostPort};
use chaos_kafka::net::resolver::{exchange, query};
use chaos_kafka::net::security::{HandshakeError, Mechanism, Secret, Security, TlsSettings};

async fn apply(proxy: &KafkaProxy, change: &AccessChange) {
    proxy.apply(change).unwrap();
    for _ in 0..200 {
        if proxy.confirm(change).await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    proxy.confirm(change).await.unwrap();
}

async fn inject(proxy: &KafkaProxy, fault: AccessFault) {
    apply(proxy, &proxy.prepare(fault, &[BrokerId(1)]).unwrap()).await;
}

async fn look_up(server: &NameServer, broker: &HostPort) -> Vec<SocketAddr> {
    let found = query(Ipv4Addr::LOCALHOST.into(), server.address, &broker.host)
        .await
        .unwrap();
    found
        .into_iter()
        .map(|address| SocketAddr::new(address, broker.port))
        .collect()
}

async fn behaviour(address: SocketAddr) -> DeadAddress {
    match tokio::time::timeout(Duration::from_secs(1), TcpStream::connect(address)).await {
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => DeadAddress::Refuses,
        Err(_) => DeadAddress::Silent,
        Ok(other) => panic!("{address}: {other:?}"),
    }
}

#[tokio::test]
async fn a_name_moves_fails_or_has_a_dead_address_first() {
    let broker = plaintext_broker().await;
    let names = Arc::new(NameServer::on_loopback(0).unwrap());
    let (proxy, name, _) = proxy_to(
        broker.address.into(),
        ProxyConfig {
            names: Some(Arc::clone(&names)),
            ..ProxyConfig::default()
        },
    );
    assert_eq!(&*name.host, "broker-1.chaos.test");
    for dead in [DeadAddress::Refuses, DeadAddress::Silent] {
        let old = look_up(&names, &name).await[0];
        inject(&proxy, AccessFault::Move(dead)).await;
        let new = look_up(&names, &name).await[0];
        assert!(is_served(&mut TcpStream::connect(new).await.unwrap()).await);
        assert_eq!(behaviour(old).await, dead);

        inject(&proxy, AccessFault::Lookups(LookupFault::DeadFirst(dead))).await;
        let both = look_up(&names, &name).await;
        assert!(is_served(&mut TcpStream::connect(both[1]).await.unwrap()).await);
        assert_eq!((behaviour(both[0]).await, both[1]), (dead, new));
        assert_eq!(
            proxy.restore_access(),
            Some(1),
            "the probe's lookups are not counted"
        );
    }
    inject(&proxy, AccessFault::Lookups(LookupFault::Fails)).await;
    assert_eq!(look_up(&names, &name).await, []);
    assert_eq!(
        look_up(&names, &HostPort::new("broker-2.chaos.test", 1))
            .await
            .len(),
        1
    );
    assert_eq!(
        (proxy.restore_access(), look_up(&names, &name).await.len()),
        (Some(1), 1)
    );
}

#[tokio::test]
async fn another_name_is_resolved_by_the_upstream_server() {
    const QUERY: &[u8] = b"\0\x07\x01\0\0\x01\0\0\0\0\0\0\x02db\x04test\0\0\x01\0\x01";
    let broker = plaintext_broker().await;
    let upstream = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut names = NameServer::on_loopback(0).unwrap();
    names.upstream = vec![upstream.local_addr().unwrap()];
    let address = names.address;
    let _proxy = proxy_to(
        broker.address.into(),
        ProxyConfig {
            names: Some(Arc::new(names)),
            ..ProxyConfig::default()
        },
    );
    tokio::spawn(async move {
        let mut received = Vec::with_capacity(512);
        let (_, peer) = upstream.recv_buf_from(&mut received).await.unwrap();
        upstream
            .send_to(&[&received[..], b"response"].concat(), peer)
            .await
            .unwrap();
    });
    assert_eq!(
        exchange(Ipv4Addr::LOCALHOST.into(), address, QUERY)
            .await
            .unwrap(),
        [QUERY, b"response"].concat()
    );
}

#[tokio::test]
async fn both_passwords_work_only_during_the_overlap_and_none_while_logins_fail() {
    for mechanism in Mechanism::ALL {
        let broker = plaintext_broker().await;
        let folder = tempfile::tempdir().unwrap();
        let issuer = Issuer::new(
            Vec::new(),
            Some(folder.path().to_owned()),
            Some(Secret::new("pencil")),
        )
        .unwrap();
        let (proxy, address, _) = proxy_to(
            broker.address.into(),
            ProxyConfig {
                issuer: Some(Arc::new(issuer)),
                ..with_login(None)
            },
        );
        let works = async |password: &str| match connect(&address, &user(None, mechanism, password))
            .await
        {
            Err(HandshakeError::Denied(_)) => false,
            other => is_served(&mut other.unwrap()).await,
        };
        let mut earlier = connect(&address, &user(None, mechanism, "pencil"))
            .await
            .unwrap();
        let rotation = proxy.prepare(AccessFault::NewPassword, &[]).unwrap();
        let new = std::fs::read_to_string(folder.path().join(PASSWORD_FILE)).unwrap();
        assert_eq!(
            (
                works("pencil").await,
                works(&new).await,
                is_served(&mut earlier).await
            ),
            (true, true, true)
        );
        assert!(proxy.confirm(&rotation).await.is_err());
        apply(&proxy, &rotation).await;
        assert_eq!(
            (
                works("pencil").await,
                works(&new).await,
                is_served(&mut earlier).await
            ),
            (false, true, false)
        );
        inject(&proxy, AccessFault::Logins).await;
        assert_eq!(
            (works(&new).await, proxy.restore_access(), works(&new).await),
            (false, Some(1), true)
        );
    }
}

#[tokio::test]
async fn only_a_new_ca_needs_a_new_truststore() {
    let broker = plaintext_broker().await;
    let issuer = Arc::new(Issuer::new(vec!["127.0.0.1".to_owned()], None, None).unwrap());
    issuer.new_authority().unwrap();
    let config = ProxyConfig {
        tls: Some(issuer.new_certificate().unwrap()),
        issuer: Some(Arc::clone(&issuer)),
        ..ProxyConfig::default()
    };
    let (proxy, address, _) = proxy_to(broker.address.into(), config);
    let client = || {
        Security::new(
            Some(&TlsSettings {
                authorities: issuer.authorities(),
                client: None,
                verifies_host: true,
            }),
            None,
        )
        .unwrap()
    };
    let old = client();
    inject(&proxy, AccessFault::NewCertificate).await;
    assert!(is_served(&mut connect(&address, &old).await.unwrap()).await);
    inject(&proxy, AccessFault::NewAuthority).await;
    assert_eq!(
        (
            connect(&address, &old).await.is_ok(),
            connect(&address, &client()).await.is_ok()
        ),
        (false, true)
    );
}
