//! Takes reports in.

use super::cost::Change;
use super::history::FRAME_INTERVAL;
use super::input::{KBIT, MB};
use super::slot::{NOBODY, News, Traffic};
use super::surge::Sum;
use super::{Detail, NEWS, OwnBalancer, seconds};
use crate::balancer::{OwnBundle, OwnReport};
use crate::names::BrokerId;

impl OwnBalancer {
    pub(super) fn ingest(&mut self, id: &BrokerId, report: &OwnReport, now: i64) {
        let Some(&index) = self.by_id.get(id) else { return };
        let Some(broker) = self.brokers.get_mut(index as usize) else { return };
        // Reports overtake each other; only the newest counts.
        if !broker.present || broker.reported.is_some_and(|at| at >= report.at) {
            return;
        }
        broker.reported = Some(report.at);
        let sum = |of: fn(&OwnBundle) -> f32| report.bundles.iter().map(|bundle| f64::from(of(bundle))).sum::<f64>();
        let bandwidth = [sum(|bundle| bundle.throughput_in), sum(|bundle| bundle.throughput_out)].map(|sum| sum * KBIT);
        let by_bundles = [bandwidth[0], bandwidth[1], sum(|bundle| bundle.memory) * MB];
        let foreign_change = broker.take_usage(report.host, report.own, by_bundles);
        let mut wavered = foreign_change;
        let limits = broker.limits();
        let at = seconds(report.at);
        let (mut news, mut surging) = (0.0, Sum::default());
        let (mut flicker, mut sizes) = (0.0, 0.0);
        let mut changes = Vec::with_capacity(report.bundles.len());
        for bundle in &report.bundles {
            // Who owns what is told at once; a report that knows of something else is older.
            let Some(slot) = self.slot_of(&bundle.bundle) else { continue };
            let known = &mut self.slots[slot as usize];
            let rate = traffic(bundle).0[0];
            if known.owner != index {
                let more = self.brokers[index as usize].meter.still_here(slot, rate);
                changes.extend(more.map(|more| Change { slot, rate, more, moved: false }));
                continue;
            }
            known.topics = bundle.topics;
            self.history.observe(slot, traffic(bundle));
            let (mut ratio, size_before) = (1.0, known.mean.size() * known.level);
            match known.sample(traffic(bundle), at, &mut self.excursions) {
                News::Wavered(change) => {
                    let (change, size) = (f64::from(change), share_of(&known.mean, &limits));
                    wavered += change * size;
                    flicker += change * change * size;
                    sizes += size;
                }
                News::Odd(times) => ratio = times,
                News::Changed(more) => {
                    news += share_of(&more, &limits);
                    self.churn.record(f64::from(known.mean.size() - size_before), seconds(now));
                }
            }
            surging.add(f64::from(known.mean.size() * known.level), f64::from(ratio));
            changes.push(known.follow(slot, rate));
        }
        #[expect(clippy::cast_precision_loss, reason = "brokers are few")]
        let present = self.brokers.iter().filter(|broker| broker.counts()).count().max(1) as f64;
        self.swell += wavered / present;
        self.surges.add(surging, present);
        if sizes > 0.0 {
            self.wavering.add(flicker / sizes, present);
        }
        let broker = &mut self.brokers[index as usize];
        let change = wavered - foreign_change;
        self.jitter.add(std::mem::replace(&mut broker.last_change, change), change, present);
        broker.strides.add(wavered);
        broker.strides.close(at, self.swell);
        if now.saturating_sub(broker.news) > NEWS {
            broker.more = 0.0;
        }
        if news > 0.0 {
            broker.news = now;
            broker.more += news;
            self.wake();
        }
        for detail in &report.details {
            if let Some(slot) = self.slot_of(&detail.bundle).filter(|slot| self.slots[*slot as usize].owner == index) {
                let detail = Detail { buckets: detail.buckets, largest_topic: detail.largest_topic };
                self.details.insert(slot, detail);
            }
        }
        self.learn_costs(index, changes, at);
        self.placing = None;
        self.record_frame(seconds(now));
    }

    /// Adds a frame to the history when one is due.
    fn record_frame(&mut self, now: u32) {
        if self.latest_frame == 0 {
            (self.observed_since, self.latest_frame, self.searched_frame) = (now, now, now);
        }
        let elapsed = now.abs_diff(self.latest_frame);
        if elapsed < FRAME_INTERVAL {
            return;
        }
        self.latest_frame = now;
        self.total_size =
            self.slots.iter().filter(|slot| slot.owner != NOBODY).map(|slot| f64::from(slot.mean.size())).sum();
        self.history.record_frame(now);
        self.churn.advance(f64::from(elapsed), self.total_size, now);
        self.track_payoff(f64::from(elapsed));
    }
}

/// What no measurement can be is taken for nothing.
fn traffic(bundle: &OwnBundle) -> Traffic {
    let values = [bundle.rate, bundle.throughput_in, bundle.throughput_out, bundle.memory];
    Traffic(values.map(|value| if value.is_finite() && value > 0.0 { value } else { 0.0 }))
}

/// The greatest share of a broker's bandwidth that traffic takes.
fn share_of(traffic: &Traffic, limits: &[f64]) -> f64 {
    let of = |bytes: f32, limit: f64| if limit > 0.0 { f64::from(bytes) * KBIT / limit } else { 0.0 };
    of(traffic.0[1], limits[1]).max(of(traffic.0[2], limits[2]))
}
