//! Collects the data for `analyze`: two readings of each server, and key samples in between.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::analyze::{LiveRole, MeasuredNode, sampling};
use crate::live::{
    self, ConnectOptions, ConnectionDetails, Error, FleetAccess, NodeState, Reading, Timeouts,
    run_concurrently,
};
use crate::model::{AnyNode, Model};

const TICK: Duration = Duration::from_secs(1);

/// A server to measure.
pub(crate) struct Endpoint<'m> {
    pub(crate) group: String,
    pub(crate) name: String,
    pub(crate) spec_node: Option<AnyNode<'m>>,
    pub(crate) connection_details: ConnectionDetails,
    pub(crate) connect_options: Result<ConnectOptions, Error>,
}

pub(crate) fn endpoints<'m>(
    model: &'m Model,
    nodes: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
) -> Vec<Endpoint<'m>> {
    let endpoints =
        nodes.iter().zip(live::connect_options(model, nodes, access)).map(|(node, server)| Endpoint {
            group: node.group_dir(),
            name: node.id().to_string(),
            spec_node: Some(*node),
            connection_details: ConnectionDetails::new(model, node, access),
            connect_options: server,
        });
    endpoints.collect()
}

#[derive(Clone, Copy)]
pub(crate) struct MeasureOptions {
    pub(crate) duration: Duration,
    pub(crate) sample_keys: bool,
    pub(crate) hot_keys: bool,
    pub(crate) timeouts: Timeouts,
    pub(crate) concurrency: usize,
}

/// Blocks for `options.duration`, and calls `on_tick` about once per second.
pub(crate) fn measure<'m>(
    endpoints: &[Endpoint<'m>],
    options: MeasureOptions,
    on_tick: impl Fn(),
) -> Vec<MeasuredNode<'m>> {
    let timeouts = options.timeouts;
    let first = run_concurrently(endpoints.iter(), options.concurrency, async |endpoint| {
        live::read(&endpoint.connect_options.clone()?, timeouts).await
    });
    let nodes = endpoints.iter().zip(first.into_iter().map(reading_or_unknown)).map(|(endpoint, first)| {
        MeasuredNode {
            group_name: endpoint.group.clone(),
            name: endpoint.name.clone(),
            spec_node: endpoint.spec_node,
            connection: endpoint.connection_details.clone(),
            last_reading: first.clone(),
            first_reading: first,
            now: time::OffsetDateTime::now_utc(),
            samples: Ok(Vec::new()),
            hot_keys: Ok(Vec::new()),
        }
    });
    let mut measurement = Measurement { endpoints, options, nodes: nodes.collect() };
    let tracks_hot_keys = |node: &MeasuredNode<'_>| {
        options.hot_keys && node.role() == LiveRole::Primary && node.hot_keys.is_ok()
    };
    for (index, started) in measurement.query(tracks_hot_keys, async |server, _| {
        live::start_hot_key_tracking(server, options.duration, timeouts).await
    }) {
        measurement.nodes[index].hot_keys = started.map(|()| Vec::new());
    }
    let start = Instant::now();
    while let Some(remaining) = options.duration.checked_sub(start.elapsed()) {
        // If little time remains, keys are only sampled after the last reading, so that the sampling commands do not
        // distort the measured rates.
        if options.sample_keys && remaining.as_secs_f64() > sampling::MIN_INTERVAL_SECONDS {
            measurement.sample();
        }
        sleep(remaining.min(TICK));
        on_tick();
    }
    for (index, reading) in
        measurement.query(|node| node.error().is_none(), async |server, _| live::read(server, timeouts).await)
    {
        measurement.nodes[index].last_reading = reading_or_unknown(reading);
    }
    for (index, tracked) in
        measurement.query(tracks_hot_keys, async |server, _| live::hot_keys(server, timeouts).await)
    {
        measurement.nodes[index].hot_keys = tracked;
    }
    if options.sample_keys {
        measurement.sample();
    }
    measurement.nodes
}

fn reading_or_unknown(reading: Result<Reading, Error>) -> Reading {
    reading.unwrap_or_else(|error| NodeState::Unknown(error).into())
}

struct Measurement<'r, 'm> {
    endpoints: &'r [Endpoint<'m>],
    options: MeasureOptions,
    nodes: Vec<MeasuredNode<'m>>,
}

impl<'m> Measurement<'_, 'm> {
    /// Queries the nodes that pass `filter` concurrently. Returns each one's index and result.
    fn query<T>(
        &self,
        filter: impl Fn(&MeasuredNode<'m>) -> bool,
        request: impl AsyncFn(&ConnectOptions, &MeasuredNode<'m>) -> Result<T, Error>,
    ) -> Vec<(usize, Result<T, Error>)> {
        let selected: Vec<usize> =
            (0..self.nodes.len()).filter(|index| filter(&self.nodes[*index])).collect();
        let replies = run_concurrently(selected.iter(), self.options.concurrency, async move |index| {
            request(&self.endpoints[*index].connect_options.clone()?, &self.nodes[*index]).await
        });
        selected.into_iter().zip(replies).collect()
    }

    /// Takes the samples that are due.
    fn sample(&mut self) {
        let taken = self.query(sampling::is_due, async |server, node| {
            let previous = node.samples.iter().flatten().last();
            let (server, node) = sampling::replica_to_sample(node, &self.nodes)
                .and_then(|index| {
                    Some((self.endpoints[index].connect_options.as_ref().ok()?, &self.nodes[index]))
                })
                .unwrap_or((server, node));
            live::sample(server, node.server().ok_or(Error::Timeout)?, previous, self.options.timeouts).await
        });
        for (index, sample) in taken {
            match (&mut self.nodes[index].samples, sample) {
                (Ok(samples), Ok(sample)) => samples.push(sample),
                (samples, sample) => *samples = sample.map(|sample| vec![sample]),
            }
        }
    }
}
