//! Accounting for `buffer.memory`, with a first-come, first-served queue of waiters.
//!
//! Java's counterpart: `BufferPool`. This only counts bytes; they are allocated as records arrive,
//! so an idle producer costs little.

use std::collections::VecDeque;

/// A position in the queue for memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemoryTicket(u64);

/// The memory budget of one producer.
#[derive(Debug)]
pub struct Memory {
    total_bytes: usize,
    free_bytes: usize,
    waiting: VecDeque<(MemoryTicket, usize)>,
    granted: Vec<(MemoryTicket, usize)>,
    next_ticket: u64,
}

impl Memory {
    /// Creates a budget with all memory free.
    pub(crate) fn new(total_bytes: usize) -> Self {
        Self {
            total_bytes,
            free_bytes: total_bytes,
            waiting: VecDeque::new(),
            granted: Vec::new(),
            next_ticket: 0,
        }
    }

    /// The size of the budget.
    pub(crate) fn total_bytes(&self) -> usize {
        self.total_bytes
    }

    /// The bytes that are not reserved.
    pub(crate) fn free_bytes(&self) -> usize {
        self.free_bytes
    }

    #[cfg(test)]
    pub(in crate::core) fn granted_bytes(&self) -> usize {
        self.granted.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Whether any sender is waiting for memory. Batches are then sent without lingering.
    pub(crate) fn is_exhausted(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Reserves memory immediately, unless too little is free or other senders are waiting.
    pub(crate) fn try_take(&mut self, bytes: usize) -> bool {
        let is_available = self.waiting.is_empty() && self.free_bytes >= bytes;
        if is_available {
            self.free_bytes -= bytes;
        }
        is_available
    }

    /// Queues for memory.
    pub(crate) fn queue(&mut self, bytes: usize) -> MemoryTicket {
        self.next_ticket += 1;
        let ticket = MemoryTicket(self.next_ticket);
        self.waiting.push_back((ticket, bytes));
        self.grant();
        ticket
    }

    /// Transfers the memory granted to a ticket to the caller. `None` if it is still waiting.
    pub(crate) fn redeem(&mut self, ticket: MemoryTicket) -> Option<usize> {
        let position = self
            .granted
            .iter()
            .position(|(granted, _)| *granted == ticket)?;
        Some(self.granted.swap_remove(position).1)
    }

    /// Leaves the queue and releases any memory granted to the ticket.
    pub(crate) fn abandon(&mut self, ticket: MemoryTicket) {
        self.waiting.retain(|(waiting, _)| *waiting != ticket);
        if let Some(bytes) = self.redeem(ticket) {
            self.free_bytes += bytes;
        }
        self.grant();
    }

    /// Releases memory. Returns whether any waiter was granted its request.
    pub fn give_back(&mut self, bytes: usize) -> bool {
        self.free_bytes += bytes;
        self.grant()
    }

    fn grant(&mut self) -> bool {
        let before = self.granted.len();
        while let Some((ticket, bytes)) = self
            .waiting
            .front()
            .copied()
            .filter(|(_, bytes)| *bytes <= self.free_bytes)
        {
            self.waiting.pop_front();
            self.free_bytes -= bytes;
            self.granted.push((ticket, bytes));
        }
        self.granted.len() > before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_granted_in_queue_order() {
        let mut memory = Memory::new(100);
        assert!(memory.try_take(60));
        let big = memory.queue(50);
        assert!(!memory.try_take(10), "a late comer does not overtake");
        let small = memory.queue(10);
        assert!(!memory.give_back(5));
        assert!(memory.give_back(55));
        assert_eq!(memory.redeem(big), Some(50));
        assert_eq!(memory.redeem(big), None, "only once");
        assert_eq!(memory.redeem(small), Some(10));
        assert!(!memory.is_exhausted());
        assert_eq!(memory.free_bytes(), 40);
    }

    #[test]
    fn an_abandoned_ticket_frees_its_granted_memory() {
        let mut memory = Memory::new(100);
        assert!(memory.try_take(100));
        let first = memory.queue(80);
        let second = memory.queue(20);
        memory.abandon(first);
        memory.give_back(20);
        assert_eq!(memory.redeem(second), Some(20));
        let third = memory.queue(30);
        memory.give_back(80);
        memory.abandon(third);
        assert_eq!(memory.free_bytes(), 80);
    }
}
