//! Checks of load figures from other brokers and from the metadata store. One NaN would poison every average.

use plerion_placement::BundleName;
use plerion_placement::balancer::{BundleDetail, Report};
use plerion_placement::load::{BrokerLoadData, BundleData, BundleStats, HostUsage, ResourceQuota, TopBundles};
use serde::de::DeserializeOwned;

/// Far above any real figure, and small enough for sums and squares to stay finite.
const MAX_FIGURE: f64 = 1e15;

/// Why load data was dropped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidLoad {
    #[error("malformed JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Report(#[from] plerion_placement::load::ReportError),
    #[error("{0} is not a load figure: expected a number from 0 to {MAX_FIGURE:e}")]
    Figure(f64),
    #[error("{0:?} is not a bundle name")]
    Bundle(BundleName),
}

pub(crate) trait Validate {
    fn validate(&self) -> Result<(), InvalidLoad>;
}

/// Parses and validates JSON.
pub(crate) fn parse<T: DeserializeOwned + Validate>(json: &[u8]) -> Result<T, InvalidLoad> {
    let value: T = serde_json::from_slice(json)?;
    value.validate().map(|()| value)
}

impl Validate for [f64] {
    fn validate(&self) -> Result<(), InvalidLoad> {
        let invalid = self.iter().find(|figure| !(0.0..=MAX_FIGURE).contains(*figure));
        invalid.map_or(Ok(()), |figure| Err(InvalidLoad::Figure(*figure)))
    }
}

impl Validate for HostUsage {
    fn validate(&self) -> Result<(), InvalidLoad> {
        let resources = [self.cpu, self.memory, self.direct_memory, self.bandwidth_in, self.bandwidth_out];
        resources.iter().try_for_each(|resource| [resource.usage, resource.limit].validate())
    }
}

impl Validate for (&BundleName, &BundleStats) {
    fn validate(&self) -> Result<(), InvalidLoad> {
        let (name, stats) = *self;
        name.range().map_err(|_| InvalidLoad::Bundle(name.clone()))?;
        [stats.msg_rate_in, stats.msg_rate_out, stats.msg_throughput_in, stats.msg_throughput_out].validate()
    }
}

impl Validate for BundleDetail {
    fn validate(&self) -> Result<(), InvalidLoad> {
        self.buckets.map(f64::from).validate()?;
        [f64::from(self.largest_topic)].validate()
    }
}

impl Validate for BrokerLoadData {
    fn validate(&self) -> Result<(), InvalidLoad> {
        self.usage.validate()?;
        [self.msg_rate_in, self.msg_rate_out, self.msg_throughput_in, self.msg_throughput_out].validate()?;
        [self.max_resource_usage, self.weighted_max_ema, self.msg_throughput_ema].validate()
    }
}

impl Validate for TopBundles {
    fn validate(&self) -> Result<(), InvalidLoad> {
        self.top_bundles_load_data.iter().try_for_each(|top| (&top.bundle_name, &top.stats).validate())
    }
}

impl Validate for BundleData {
    fn validate(&self) -> Result<(), InvalidLoad> {
        [self.short_term_data, self.long_term_data].iter().try_for_each(|data| {
            [data.msg_rate_in, data.msg_rate_out, data.msg_throughput_in, data.msg_throughput_out].validate()
        })
    }
}

impl Validate for ResourceQuota {
    fn validate(&self) -> Result<(), InvalidLoad> {
        [self.msg_rate_in, self.msg_rate_out, self.bandwidth_in, self.bandwidth_out, self.memory].validate()
    }
}

/// Parses and validates the Simple or Modular report in a broker's entry.
pub(crate) fn parse_report(json: &[u8]) -> Result<Report, InvalidLoad> {
    match plerion_placement::load::Report::from_json(json)? {
        plerion_placement::load::Report::Modular(data) => {
            data.usage.validate()?;
            [data.msg_rate_in, data.msg_rate_out, data.msg_throughput_in, data.msg_throughput_out].validate()?;
            data.last_stats.iter().try_for_each(|bundle| bundle.validate())?;
            Ok(Report::Modular(data))
        }
        plerion_placement::load::Report::Simple(data) => {
            data.system_resource_usage.validate()?;
            data.bundle_stats.iter().try_for_each(|bundle| bundle.validate())?;
            Ok(Report::Simple(data))
        }
    }
}
