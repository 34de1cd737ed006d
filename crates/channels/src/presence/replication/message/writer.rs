//! Encodes a message in the [format](super) of the replication.

use std::collections::HashMap;

use super::{MessagePart, ReplicationBody, ReplicationMessage, VERSION, WireMeta};
use crate::presence::clock::Replica;
use crate::presence::delta::Section;

impl<M: WireMeta> ReplicationMessage<M> {
    pub(in crate::presence::replication) fn encode(&self) -> Vec<u8> {
        let kind = match self.body {
            ReplicationBody::Heartbeat { .. } => 1,
            ReplicationBody::Request { .. } => 2,
            ReplicationBody::Answer { .. } => 3,
            ReplicationBody::Permdown => 4,
        };
        let mut output = ReplicationWriter { bytes: vec![VERSION, kind], topics: HashMap::new() };
        output.number(self.shards);
        output.replica(&self.from);
        match &self.body {
            ReplicationBody::Heartbeat { part, clocks, sections } => {
                output.part(part);
                output.clocks(clocks);
                output.sections(sections);
            }
            ReplicationBody::Request { id, clocks } => {
                output.number(*id);
                output.clocks(clocks);
            }
            ReplicationBody::Answer { vsn, part, sections } => {
                output.bytes.extend_from_slice(&vsn.to_be_bytes());
                output.part(part);
                output.sections(sections);
            }
            ReplicationBody::Permdown => {}
        }
        output.bytes
    }
}

struct ReplicationWriter<'a> {
    bytes: Vec<u8>,
    topics: HashMap<&'a str, u64>,
}

impl<'a> ReplicationWriter<'a> {
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    fn text(&mut self, text: &[u8]) {
        self.number(text.len() as u64);
        self.bytes.extend_from_slice(text);
    }

    fn replica(&mut self, replica: &Replica) {
        self.text(replica.name.as_bytes());
        self.bytes.extend_from_slice(&replica.vsn.to_be_bytes());
    }

    fn part(&mut self, part: &MessagePart) {
        self.number(part.id);
        self.number(part.index);
        self.bytes.push(part.is_last.into());
    }

    fn clocks(&mut self, clocks: &[(Replica, u64)]) {
        self.number(clocks.len() as u64);
        for (replica, clock) in clocks {
            self.replica(replica);
            self.number(*clock);
        }
    }

    fn sections<M: WireMeta>(&mut self, sections: &'a [Section<M>]) {
        self.number(sections.len() as u64);
        for Section { replica, from, to, removed, values } in sections {
            self.replica(replica);
            self.number(*from);
            self.number(to - from);
            self.number(removed.len() as u64);
            let mut before = 0;
            for clock in removed {
                self.number(clock - before);
                before = *clock;
            }
            self.number(values.len() as u64);
            let mut before = *from;
            for value in values {
                self.number(value.clock - before);
                before = value.clock;
                self.topic(&value.topic);
                self.text(value.key.as_bytes());
                self.text(value.meta.bytes());
            }
        }
    }

    fn topic(&mut self, topic: &'a str) {
        let next = self.topics.len() as u64 + 1;
        let number = *self.topics.entry(topic).or_insert(next);
        if number == next {
            self.number(0);
            self.text(topic.as_bytes());
        } else {
            self.number(number);
        }
    }
}
