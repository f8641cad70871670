package dev.kalzu.kvs;

import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** The body of a response, which can be read with a time limit. It requests each chunk only once the previous one was taken. */
final class BodyReader implements HttpResponse.BodySubscriber<BodyReader>, AutoCloseable {
    /** A part of the body. Without buffers it is the end, whose cause is null unless the connection has broken. */
    private record Signal(List<ByteBuffer> buffers, Throwable cause) {}

    private final BlockingQueue<Signal> signals = new LinkedBlockingQueue<>();
    private final CompletableFuture<Flow.Subscription> source = new CompletableFuture<>();

    /** Returns the next bytes, or nothing at the end of the body. */
    Optional<byte[]> read(Duration patience) throws ExecutionException, TimeoutException, InterruptedException {
        Signal signal = signals.poll(patience.toMillis(), TimeUnit.MILLISECONDS);
        if (signal == null) {
            throw new TimeoutException();
        }
        if (signal.cause != null) {
            throw new ExecutionException(signal.cause);
        }
        if (signal.buffers == null) {
            return Optional.empty();
        }
        ByteBuffer chunk = ByteBuffer.allocate(signal.buffers.stream().mapToInt(ByteBuffer::remaining).sum());
        signal.buffers.forEach(chunk::put);
        source.join().request(1);
        return Optional.of(chunk.array());
    }

    /** Closes the connection, unless the whole body has arrived. */
    @Override
    @SuppressWarnings("FutureReturnValueIgnored") // A cancellation cannot fail.
    public void close() {
        source.thenAccept(Flow.Subscription::cancel);
    }

    @Override
    public CompletionStage<BodyReader> getBody() {
        return CompletableFuture.completedStage(this);
    }

    @Override
    public void onSubscribe(Flow.Subscription subscription) {
        source.complete(subscription);
        subscription.request(1);
    }

    @Override
    public void onNext(List<ByteBuffer> buffers) {
        signals.add(new Signal(buffers, null));
    }

    @Override
    public void onError(Throwable cause) {
        signals.add(new Signal(null, cause));
    }

    @Override
    public void onComplete() {
        signals.add(new Signal(null, null));
    }
}
