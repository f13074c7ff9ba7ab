//! Request paths in which user input is always percent-encoded.

use std::fmt::{self, Display};

use plerion_resources::names::{NamespaceName, TopicName, url};

/// The path and query of a request.
#[derive(Clone, Debug)]
#[must_use]
pub(crate) struct ApiPath {
    path: String,
    query: String,
}

impl ApiPath {
    /// `/admin/v2/{resource}`.
    pub(crate) fn admin(resource: &'static str) -> Self {
        Self { path: format!("/admin/v2/{resource}"), query: String::new() }
    }

    /// The admin resource of a namespace.
    pub(crate) fn namespace(namespace: &NamespaceName) -> Self {
        Self::admin("namespaces").join_all(namespace.as_str())
    }

    /// The admin resource of a topic.
    pub(crate) fn topic(topic: &TopicName) -> Self {
        Self::topic_below("/admin/v2", topic)
    }

    /// The lookup resource of a topic.
    pub(crate) fn lookup(topic: &TopicName) -> Self {
        Self::topic_below("/lookup/v2/topic", topic)
    }

    fn topic_below(root: &str, topic: &TopicName) -> Self {
        let domain = Self { path: format!("{root}/{}", topic.domain()), query: String::new() };
        domain.join_all(topic.namespace().as_str()).join(topic.local_name())
    }

    /// Appends one segment.
    pub(crate) fn join(mut self, segment: impl Display) -> Self {
        self.path.push('/');
        self.path.push_str(&encode(segment));
        self
    }

    /// Appends slash-separated segments.
    pub(crate) fn join_all(self, segments: &str) -> Self {
        segments.split('/').fold(self, Self::join)
    }

    /// Appends a query parameter.
    pub(crate) fn query(mut self, name: &str, value: impl Display) -> Self {
        let separator = if self.query.is_empty() { "?" } else { "&" };
        self.query.extend([separator, name, "=", &encode(value)]);
        self
    }

    /// Appends a query parameter if it has a value.
    pub(crate) fn query_opt(self, name: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.query(name, value),
            None => self,
        }
    }
}

impl Display for ApiPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.path, self.query)
    }
}

/// Form encoding writes a space as `+`, which a path would take literally.
fn encode(value: impl Display) -> String {
    url::encode(&value.to_string()).replace('+', "%20")
}
