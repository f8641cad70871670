//! Sessions: the client sends back the header `Kvs-Session`, so that no node answers with something older
//! than what it wrote or read before.

use std::sync::{Mutex, MutexGuard, PoisonError};

use reqwest::{
    Request,
    header::{HeaderMap, HeaderName, HeaderValue},
};

const HEADER: HeaderName = HeaderName::from_static("kvs-session");

/// The sessions of the last responses. Each covers what its request had sent, so there are as many as
/// requests at the same time.
#[derive(Debug, Default)]
pub(super) struct Sessions(Mutex<Vec<HeaderValue>>);

impl Sessions {
    pub(super) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    pub(super) fn add_to(&self, request: &mut Request) {
        for session in self.lock().iter() {
            request.headers_mut().append(HEADER, session.clone());
        }
    }

    /// Replaces what was sent by the session of the response.
    pub(super) fn update(&self, sent: &[HeaderValue], response: &HeaderMap) {
        let Some(received) = response.get(HEADER) else { return };
        let mut sessions = self.lock();
        sessions.retain(|known| !sent.contains(known) && known != received);
        sessions.push(received.clone());
    }

    /// Forgets sessions that the server does not know: it is another cluster now.
    pub(super) fn forget(&self, sent: &[HeaderValue]) {
        self.lock().retain(|known| !sent.contains(known));
    }

    pub(super) fn text(&self) -> Option<String> {
        let sessions = self.lock();
        let texts: Vec<&str> = sessions.iter().filter_map(|text| text.to_str().ok()).collect();
        (!texts.is_empty()).then(|| texts.join(","))
    }

    pub(super) fn add(&self, text: &str) {
        let texts = text.split(',').map(str::trim).filter(|text| !text.is_empty());
        self.lock().extend(texts.filter_map(|text| HeaderValue::from_str(text).ok()));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<HeaderValue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The sessions that a request has.
pub(super) fn sent(request: &Request) -> Vec<HeaderValue> {
    request.headers().get_all(HEADER).into_iter().cloned().collect()
}
