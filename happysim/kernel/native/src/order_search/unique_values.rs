//! Reads and writes in which no value is written twice: `happysim/spec/linearizability/unique_values.py` says
//! how they are judged, and does the same.

use super::bits::Map;
use super::calls::{Calls, Step};
use crate::sorting::Sorting;

/// A value's calls: the first to return, the last to be invoked, and the write. An open call i is !i.
struct Cluster {
    returned: i64,
    invoked: i64,
    calls: Vec<i32>,
}

/// A few calls that are wrong by themselves; where there are none, an order of all.
pub type Verdict = (Vec<i32>, Vec<i32>);

/// The verdict; none where a value is written twice, or something else than read and write.
pub fn judge(calls: &Calls) -> Option<Verdict> {
    let known = |step: &Step| matches!(step, Step::Read | Step::Write(_));
    if !calls.ends.is_empty() || !calls.steps.iter().all(known) {
        return None;
    }
    let mut writers = Map::<u32, i32>::default();
    let completed = calls.operations.iter().zip(0i32..);
    let opened = calls.open_operations.iter().zip((0i32..).map(|call| !call));
    for (&operation, call) in completed.chain(opened) {
        if let Step::Write(value) = calls.steps[operation as usize] {
            if value == calls.initial || writers.insert(value, call).is_some() {
                return None;
            }
        }
    }
    Some(match place(calls, &writers) {
        Err(wrong) => (wrong, Vec::new()),
        Ok(places) => (Vec::new(), order(calls, &writers, &places)),
    })
}

/// What a completed call wrote or read.
fn value_of(calls: &Calls, call: usize) -> u32 {
    match calls.steps[calls.operations[call] as usize] {
        Step::Write(value) => value,
        _ => calls.results[call],
    }
}

/// Where the calls of each value have their place; or calls that cannot have one.
fn place(calls: &Calls, writers: &Map<u32, i32>) -> Result<Map<u32, i64>, Vec<i32>> {
    let invoked = |call: i32| match usize::try_from(call) {
        Ok(call) => calls.invoked[call] as i64,
        Err(_) => calls.open_invoked[!call as usize] as i64,
    };
    // Values in the order in which the first call of each returned, with that call and the last.
    let mut numbers = Map::<u32, usize>::default();
    let mut ends: Vec<(u32, i32, i32)> = Vec::new();
    for call in 0..calls.len() {
        let value = value_of(calls, call);
        let number = *numbers.entry(value).or_insert(ends.len());
        if number == ends.len() {
            ends.push((value, call as i32, call as i32));
        } else if invoked(ends[number].2) < invoked(call as i32) {
            ends[number].2 = call as i32;
        }
    }
    for &(value, first, _) in &ends {
        match writers.get(&value) {
            None if value != calls.initial => return Err(vec![first]),
            Some(&writer) if (calls.returned[first as usize] as i64) < invoked(writer) => {
                return Err(vec![first, writer]);
            }
            _ => {}
        }
    }
    let cluster = |&(value, first, mut last): &(u32, i32, i32)| {
        let Some(&writer) = writers.get(&value) else {
            return Cluster { returned: -1, invoked: invoked(last), calls: vec![last] };
        };
        if invoked(writer) > invoked(last) {
            last = writer;
        }
        let mut own = vec![writer];
        for call in [first, last] {
            if !own.contains(&call) {
                own.push(call);
            }
        }
        Cluster { returned: calls.returned[first as usize] as i64, invoked: invoked(last), calls: own }
    };
    let clusters: Vec<Cluster> = ends.iter().map(cluster).collect();
    let both = |one: &Cluster, other: &Cluster| [&one.calls[..], &other.calls[..]].concat();

    let mut zones: Vec<&Cluster> = clusters.iter().filter(|each| each.returned < each.invoked).collect();
    zones.order_by_key(|each| each.returned);
    for pair in zones.windows(2) {
        if pair[1].returned < pair[0].invoked {
            return Err(both(pair[0], pair[1]));
        }
    }
    let mut places = Map::default();
    for (each, &(value, ..)) in clusters.iter().zip(&ends) {
        let mut at = each.returned.min(each.invoked);
        if each.invoked < each.returned {
            let before = zones.partition_point(|zone| zone.returned < each.invoked);
            if let Some(around) = zones[..before].last().filter(|zone| each.invoked < zone.invoked) {
                if each.returned < around.invoked {
                    return Err(both(around, each));
                }
                at = around.invoked;
            }
        }
        places.insert(value, at);
    }
    Ok(places)
}

/// All completed calls, and the open ones that were read: by value, the write first.
fn order(calls: &Calls, writers: &Map<u32, i32>, places: &Map<u32, i64>) -> Vec<i32> {
    let mut keys: Vec<(i64, u32, bool, i32)> = Vec::with_capacity(calls.len());
    for call in 0..calls.len() {
        let value = value_of(calls, call);
        keys.push((places[&value], value, writers.get(&value) != Some(&(call as i32)), call as i32));
    }
    for (value, &writer) in writers.iter().filter(|&(_, &writer)| writer < 0) {
        if let Some(&at) = places.get(value) {
            keys.push((at, *value, false, writer));
        }
    }
    keys.sort_unstable();
    keys.into_iter().map(|key| key.3).collect()
}
