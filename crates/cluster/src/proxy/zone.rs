//! The names of the brokers for one client: their addresses, and the response to each DNS query.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use simple_dns::rdata::RData;
use simple_dns::{CLASS, Packet, PacketFlag, RCODE, ResourceRecord, TYPE};

use chaos_common::ids::{AccessEvent, BrokerId};
use chaos_kafka::proxy::DOMAIN;

/// In seconds, as in Kubernetes. Most Kafka clients never see it.
const RECORD_TTL: u32 = 5;

/// What an address without a broker does with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadAddress {
    Refuses,
    Silent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupFault {
    Fails,
    DeadFirst(DeadAddress),
}

#[derive(Debug)]
pub(super) struct Zone {
    /// No broker ever has this address.
    pub(super) dead: Ipv4Addr,
    /// Every broker starts at the first, and each move takes it to the next.
    addresses: Vec<Ipv4Addr>,
    moves: BTreeMap<BrokerId, usize>,
    /// The former addresses that are silent.
    silent: BTreeSet<(BrokerId, Ipv4Addr)>,
    /// With the brokers whose names it affects.
    pub(super) fault: Option<(LookupFault, Vec<BrokerId>)>,
}

/// A DNS message, and the lookup of a broker that it ends.
pub(super) type Response = (Vec<u8>, Option<(BrokerId, AccessEvent)>);

impl Zone {
    /// Needs at least two addresses.
    pub(super) fn new(mut addresses: Vec<Ipv4Addr>) -> Self {
        Self {
            dead: addresses.remove(0),
            addresses,
            moves: BTreeMap::new(),
            silent: BTreeSet::new(),
            fault: None,
        }
    }

    pub(super) fn address_of(&self, broker: BrokerId) -> Ipv4Addr {
        self.addresses[self.moves.get(&broker).copied().unwrap_or(0)]
    }

    pub(super) fn fault_of(&self, broker: BrokerId) -> Option<LookupFault> {
        self.fault
            .as_ref()
            .filter(|(_, brokers)| brokers.contains(&broker))
            .map(|(fault, _)| *fault)
    }

    pub(super) fn is_silent(&self, broker: BrokerId, address: Ipv4Addr) -> bool {
        self.silent.contains(&(broker, address))
    }

    /// No address is used twice, because a client that has kept it would work again.
    pub(super) fn move_broker(&mut self, broker: BrokerId, old: DeadAddress) -> Result<(), String> {
        let moves = self.moves.entry(broker).or_default();
        if *moves + 1 == self.addresses.len() {
            return Err(format!(
                "broker {broker} has moved {moves} times, and no unused address is left"
            ));
        }
        if old == DeadAddress::Silent {
            self.silent.insert((broker, self.addresses[*moves]));
        }
        *moves += 1;
        Ok(())
    }

    pub(super) fn records_of(&self, broker: BrokerId) -> (Vec<Ipv4Addr>, AccessEvent) {
        match self.fault_of(broker) {
            None => (vec![self.address_of(broker)], AccessEvent::LookedUp),
            Some(LookupFault::DeadFirst(_)) => (
                vec![self.dead, self.address_of(broker)],
                AccessEvent::DeadAddressFirst,
            ),
            Some(LookupFault::Fails) => (Vec::new(), AccessEvent::LookupFailed),
        }
    }

    /// The response to a DNS query, and the event to record if it asks for a broker's address.
    /// `None` if the query is malformed or for another server. A broker's name with a search
    /// domain, such as `broker-1.DOMAIN.corp.example`, does not exist.
    pub(super) fn respond(&self, query: &[u8]) -> Option<Response> {
        let query = Packet::parse(query).ok()?;
        let question = query.questions.first()?.clone();
        let name = question.qname.to_string().to_lowercase();
        if !name.contains(&format!(".{DOMAIN}")) && !name.ends_with(".127.in-addr.arpa") {
            return None;
        }
        let id = name
            .strip_prefix("broker-")
            .and_then(|rest| rest.strip_suffix(DOMAIN)?.strip_suffix('.')?.parse().ok());
        let mut response = Packet::new_reply(query.id());
        response.set_flags(
            PacketFlag::AUTHORITATIVE_ANSWER
                | PacketFlag::RECURSION_DESIRED
                | PacketFlag::RECURSION_AVAILABLE,
        );
        *response.rcode_mut() = RCODE::NameError;
        let mut lookup = None;
        if let Some(broker) = id.map(BrokerId) {
            let (addresses, event) = self.records_of(broker);
            if !addresses.is_empty() {
                *response.rcode_mut() = RCODE::NoError;
            }
            if question.qtype == TYPE::A.into() {
                let record = |address: Ipv4Addr| {
                    ResourceRecord::new(
                        question.qname.clone(),
                        CLASS::IN,
                        RECORD_TTL,
                        RData::A(address.into()),
                    )
                };
                response.answers.extend(addresses.into_iter().map(record));
                lookup = Some((broker, event));
            }
        }
        response.questions.push(question);
        Some((response.build_bytes_vec_compressed().ok()?, lookup))
    }
}
