"""Reports each request to OpenTelemetry. Use it as `kvs.Client(request_hook=trace_request)`."""

from collections.abc import Iterator
from contextlib import contextmanager

from opentelemetry import propagate, trace

import kvs

tracer = trace.get_tracer("kvs")


@contextmanager
def trace_request(attempt: kvs.Attempt) -> Iterator[None]:
    attributes = {"http.request.method": attempt.method, "url.full": attempt.url}
    with tracer.start_as_current_span(attempt.method, kind=trace.SpanKind.CLIENT, attributes=attributes) as span:
        propagate.inject(attempt.headers)
        yield
        span.set_attribute("http.response.status_code", attempt.status)
        if attempt.status >= 400:
            span.set_status(trace.StatusCode.ERROR)
