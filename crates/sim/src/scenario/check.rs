//! What one value alone does not show to be wrong.

use serde::{Deserialize, Deserializer, de};

use super::events::Action;
use super::{Scenario, ScenarioError, Seconds};

/// The most hosts in a scenario, including those that join.
const MAX_HOSTS: usize = 10_000;

/// The shortest scenario: the cluster is sampled at this interval.
const MIN_DURATION: Seconds = Seconds(5.0);

/// Deserializes the duration of a scenario.
pub(super) fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Seconds, D::Error> {
    let duration = Seconds::deserialize(deserializer)?;
    if duration < MIN_DURATION {
        return Err(de::Error::custom(format_args!("the duration is too short: write at least {MIN_DURATION}")));
    }
    Ok(duration)
}

pub(super) fn check(scenario: &Scenario, text: &str) -> Result<(), ScenarioError> {
    let start = scenario.host_count();
    if scenario.hosts.get_ref().is_empty() {
        return Err(ScenarioError::at(
            text,
            &scenario.hosts.span(),
            "there are no hosts: write at least one [[hosts]]",
        ));
    }
    if let Some(usage) = &scenario.bundles.usage
        && usage.get_ref().len() != start
    {
        let message =
            format!("usage has {} numbers for {start} hosts: write one number for each", usage.get_ref().len());
        return Err(ScenarioError::at(text, &usage.span(), message));
    }
    if let Some(usage) = &scenario.bundles.usage
        && usage.get_ref().iter().all(|share| share.0 <= 0.0)
    {
        let message = "usage is 0 for every host: write a greater number for one that has bundles".to_owned();
        return Err(ScenarioError::at(text, &usage.span(), message));
    }
    // Hosts are numbered as they come.
    let there_at = |at| {
        let joined = scenario.events.iter().map(|event| event.get_ref()).filter(|event| event.at <= at);
        start + joined.filter_map(|event| event.join.as_ref()).map(|group| group.count.0 as usize).sum::<usize>()
    };
    if there_at(scenario.duration) > MAX_HOSTS {
        let message = format!("the scenario has {} hosts: write at most {MAX_HOSTS}", there_at(scenario.duration));
        return Err(ScenarioError::at(text, &scenario.hosts.span(), message));
    }
    for event in &scenario.events {
        let (span, event) = (event.span(), event.get_ref());
        let wrong = |message: String| Err(ScenarioError::at(text, &event.action.span(), message));
        if event.at > scenario.duration {
            let message = format!("the event is after the end: write a time up to {}", scenario.duration);
            return Err(ScenarioError::at(text, &span, message));
        }
        match event.action.get_ref() {
            Action::Join if event.join.is_none() => {
                return wrong("join needs hosts: write join = { count = 1 }".into());
            }
            Action::Join if event.hosts.is_some() => {
                return wrong("join takes no hosts: the new ones follow the last".into());
            }
            Action::Crash | Action::Leave if event.hosts.is_none() => {
                return wrong("which hosts? write hosts = [0] for the first one".into());
            }
            Action::Crash | Action::Leave | Action::Restart if event.join.is_some() => {
                return wrong("only the action join takes join".into());
            }
            Action::Restart if event.down.is_none() => {
                return wrong("restart needs a time such as down = \"30s\"".into());
            }
            _ => {}
        }
        if let Some(hosts) = &event.hosts
            && let Some(host) = hosts.get_ref().iter().find(|host| **host as usize >= there_at(event.at))
        {
            let message = format!("there is no host {host} then: write numbers from 0 to {}", there_at(event.at) - 1);
            return Err(ScenarioError::at(text, &hosts.span(), message));
        }
    }
    Ok(())
}
