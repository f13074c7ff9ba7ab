//! Bundles without an owner.

use std::collections::BTreeMap;

use super::OwnBalancer;
use super::input::load;
use super::slot::NOBODY;
use crate::constraints::Constraints;
use crate::filter::{AntiAffinityFilter, BrokerFilter, FilterRequest};
use crate::names::{BrokerId, BundleName};
use crate::planner::{Class, RESOURCES};

/// The share of a host that a bundle takes at least that is idle, or of which nothing is known: they are spread too.
const UNKNOWN: f64 = 1e-3;

/// What is known while bundles are placed one after the other.
#[derive(Clone, Debug)]
pub(super) struct Placing {
    /// What is used on each broker, with what was placed since the last report.
    used: Vec<[f64; RESOURCES]>,
    /// What a bundle uses on average: one of which nothing is known counts as that.
    usual: [f64; RESOURCES],
    /// How many unmeasured or idle bundles each broker has.
    unknown: Vec<u32>,
}

impl OwnBalancer {
    /// The broker that is used least with the bundle on it; the first one by id of equal ones. Bundles placed since the
    /// last report count. Only where nobody else may take it does a broker that has to be empty, or never reported, get it.
    pub(super) fn choose(&mut self, bundle: &BundleName, constraints: &Constraints<'_>) -> Option<BrokerId> {
        let slot = self.slot_for(bundle)?;
        let mut placing = self.placing.take().unwrap_or_else(|| self.begin_placing());
        let is_known = self.slots[slot as usize].is_measured();
        let own = if is_known { load(&self.slots[slot as usize]) } else { placing.usual };
        let mut members: Vec<u32> =
            (0_u32..).zip(&self.brokers).filter(|(_, broker)| broker.present).map(|(index, _)| index).collect();
        members.sort_by(|a, b| self.brokers[*a as usize].id.cmp(&self.brokers[*b as usize].id));
        let mut classes = Vec::new();
        if let Some(Class(class)) = self.terms_of(bundle, constraints, &members, &mut classes)
            && let Some(allowed) = classes.get(class as usize)
        {
            let mut allowed = allowed.iter();
            members.retain(|_| allowed.next().is_none_or(|is_allowed| *is_allowed));
        }
        let is_last_resort = |member: &u32| {
            let broker = &self.brokers[*member as usize];
            broker.drains || broker.reported.is_none()
        };
        if !members.iter().all(is_last_resort) {
            members.retain(|member| !is_last_resort(member));
        }
        self.keep_apart(slot, bundle, constraints, &mut members);
        let level = |member: u32| {
            let host = self.host(member);
            let shares = (0..own.len()).map(|r| {
                let taken = f64::from(host.foreign.0[r]) + placing.used[member as usize][r] + own[r];
                taken / f64::from(host.capacity.0[r]).max(1e-9)
            });
            shares.fold(0.0, f64::max) + UNKNOWN * f64::from(placing.unknown[member as usize])
        };
        let best = members.into_iter().map(|member| (level(member), member)).min_by(|(a, _), (b, _)| a.total_cmp(b));
        if let Some((_, member)) = best {
            placing.unknown[member as usize] += u32::from(!is_known || own.iter().all(|used| *used <= 0.0));
            placing.used[member as usize].iter_mut().zip(own).for_each(|(used, own)| *used += own);
        }
        self.placing = Some(placing);
        best.map(|(_, member)| self.brokers[member as usize].id.clone())
    }

    fn begin_placing(&self) -> Placing {
        let used = self.used();
        let measured = self.slots.iter().filter(|slot| slot.owner != NOBODY && slot.is_measured()).count();
        let usual = std::array::from_fn(|r| {
            used.iter().map(|used| used[r]).sum::<f64>() / f64::from(u32::try_from(measured.max(1)).unwrap_or(u32::MAX))
        });
        let mut unknown = vec![0; used.len()];
        for slot in self.slots.iter().filter(|slot| slot.mean.size() <= 0.0) {
            if let Some(count) = unknown.get_mut(slot.owner as usize) {
                *count += 1;
            }
        }
        Placing { used, usual, unknown }
    }

    /// Leaves those that have the least of the bundle's anti-affinity group.
    fn keep_apart(&self, slot: u32, bundle: &BundleName, constraints: &Constraints<'_>, members: &mut Vec<u32>) {
        let Some(group) = constraints.anti_affinity.group(bundle.namespace()) else { return };
        let namespaces = self.names.all();
        let mut counts: BTreeMap<BrokerId, u32> = BTreeMap::new();
        for (index, other) in (0_u32..).zip(&self.slots) {
            let Some(owner) = self.brokers.get(other.owner as usize).filter(|_| index != slot) else { continue };
            let namespace = &namespaces[other.key.namespace as usize];
            if constraints.anti_affinity.group(&namespace.name) == Some(group) {
                *counts.entry(owner.id.clone()).or_default() += 1;
            }
        }
        let request = FilterRequest {
            bundle,
            non_persistent: false,
            cluster: self,
            isolation: constraints.isolation,
            group_counts: Some(&counts),
            domains: constraints.settings.failure_domains_enabled.then_some(constraints.domains),
            namespace_bundles: &BTreeMap::new(),
            load_manager_class: constraints.load_manager_class,
            settings: constraints.settings,
        };
        let mut left: Vec<BrokerId> = members.iter().map(|member| self.brokers[*member as usize].id.clone()).collect();
        if AntiAffinityFilter.apply(&request, &mut left).is_ok() {
            members.retain(|member| left.contains(&self.brokers[*member as usize].id));
        }
    }

    fn terms_of(
        &self,
        bundle: &BundleName,
        constraints: &Constraints<'_>,
        members: &[u32],
        classes: &mut Vec<Vec<bool>>,
    ) -> Option<Class> {
        self.class(bundle.namespace(), constraints.non_persistent.contains(bundle), constraints, members, classes)
    }
}
