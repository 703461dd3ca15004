//! Finds an address plan that gives the machines of an inventory the addresses that they have.

use super::Machine;
use super::places::{Address, place};
use onward_api_client::wire::ipam::{AddressPlan, Pool};
use std::net::Ipv4Addr;

/// The sizes of a rack's block as powers of two, the likeliest first.
const RANGE_BITS: [u8; 9] = [8, 7, 6, 5, 4, 9, 10, 11, 12];
/// The largest pool that is proposed, as its prefix length.
const POOL_BITS_MIN: u32 = 12;

/// The plan that fits, and how to set it; or what is left to do.
pub(super) fn remedy(machines: &[Machine]) -> String {
    let other = "to keep the addresses without a plan, declare their subnets with `onward network set`, or use `--place-by network` \
                 if the file has prefix lengths\nuse `--place-by rack` to assign new addresses by rack position instead";
    let Some(plan) = keeping_places(machines).or_else(|| keeping_addresses(machines)) else {
        return format!("cannot suggest an address plan that covers all addresses in the file; {other}");
    };
    let Pool {
        cidr,
        offset,
        range_bits,
        mask_bits,
        gateway_offset,
    } = &plan.machines;
    format!(
        "this plan covers all addresses in the file (check the mask and gateway, then run `onward machine plan set -f FILE`):\n  \
         {{kind: address_plan, index_offset: {}, machines_per_rack_max: {}, addresses_per_machine: {},\n   \
         machines: {{cidr: {cidr}, offset: {offset}, range_bits: {range_bits}, mask_bits: {mask_bits}, gateway_offset: {gateway_offset}}}}}\n\
         {other}",
        plan.index_offset, plan.machines_per_rack_max, plan.addresses_per_machine
    )
}

/// A plan by which machines also keep the racks and indices of the file.
pub(super) fn keeping_places(machines: &[Machine]) -> Option<AddressPlan> {
    let (rack, first) = machines
        .iter()
        .find_map(|machine| machine.said.rack.zip(machine.said.address))?;
    let shapes = (1..=3).flat_map(|blocks| RANGE_BITS.map(|bits| (blocks, bits)));
    let plans = shapes.filter_map(|(blocks, bits)| {
        let start = (first.ip.to_bits() >> bits).checked_sub(rack.checked_mul(blocks)?)? << bits;
        plan(machines, Some(start), bits, blocks)
    });
    let keeps = |plan: &AddressPlan, machine: &Machine| {
        let found = machine.said.address.and_then(|address| place(plan, address.ip));
        found.is_none_or(|(rack, index)| {
            machine.said.rack.is_none_or(|said| said == rack)
                && machine.spec.index.is_none_or(|said| said == index)
        })
    };
    plans
        .into_iter()
        .find(|plan| machines.iter().all(|machine| keeps(plan, machine)))
}

fn keeping_addresses(machines: &[Machine]) -> Option<AddressPlan> {
    RANGE_BITS
        .into_iter()
        .find_map(|bits| plan(machines, None, bits, 1))
}

/// The plan whose racks have `blocks` of `2^range_bits` addresses from `start` on, if it has the addresses of all machines.
fn plan(machines: &[Machine], start: Option<u32>, range_bits: u8, blocks: u32) -> Option<AddressPlan> {
    let addresses: Vec<Address> = machines
        .iter()
        .filter_map(|machine| machine.said.address)
        .collect();
    let numbers = || addresses.iter().map(|address| address.ip.to_bits());
    let block = 1u32 << range_bits;
    let lowest = start.or(numbers().min())?;
    let highest = (numbers().max()? | (block - 1)).checked_add((blocks - 1) * block)?;
    let pool_bits = Some((lowest ^ highest).leading_zeros().min(u32::from(32 - range_bits)))
        .filter(|bits| *bits >= POOL_BITS_MIN)?;
    // NetBox has /32 where nobody entered a mask.
    let said = addresses
        .iter()
        .find_map(|address| address.mask_bits.filter(|bits| (8..=30).contains(bits)));
    let mask_bits = Some(said.unwrap_or(32 - range_bits)).filter(|bits| *bits <= 32 - range_bits)?;
    // A subnet that is larger leaves room for further racks.
    let pool_bits = pool_bits.min(mask_bits.into()).max(POOL_BITS_MIN);
    let network = lowest & (u32::MAX << (32 - pool_bits));
    // The gateway is the first address of a subnet, unless a machine has such an address; then it is the last.
    let (index_offset, last, gateway_offset) = match numbers().any(|number| number % block == 1) {
        false => (2, block - 2, 1),
        true => (1, block - 3, (1 << (32 - mask_bits)) - 2),
    };
    let plan = AddressPlan {
        index_offset,
        machines_per_rack_max: last - index_offset,
        addresses_per_machine: blocks,
        machines: Pool {
            cidr: format!("{}/{pool_bits}", Ipv4Addr::from(network)),
            offset: start.map_or(0, |start| start - network),
            range_bits,
            mask_bits,
            gateway_offset,
        },
        bmcs: None,
    };
    addresses
        .iter()
        .all(|address| place(&plan, address.ip).is_some())
        .then_some(plan)
}
