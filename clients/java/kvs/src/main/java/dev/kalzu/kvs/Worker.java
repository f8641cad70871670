package dev.kalzu.kvs;

/**
 * Runs code of the application outside the follower, one call at a time. Requests that arrive during a call are merged into the next one.
 * It has a thread only while it has work.
 */
final class Worker {
    private static final ThreadLocal<Boolean> IS_WORKER = new ThreadLocal<>();

    private final String name;
    private final Runnable work;
    private boolean isDue;
    private boolean isBusy;

    Worker(String name, Runnable work) {
        this.name = name;
        this.work = work;
    }

    /** Returns whether a worker has called the caller, which then must not wait for one. */
    static boolean isCaller() {
        return IS_WORKER.get() != null;
    }

    synchronized void wake() {
        isDue = true;
        if (!isBusy) {
            next();
        }
    }

    /** Returns whether a call is requested or running. */
    synchronized boolean isBusy() {
        return isBusy;
    }

    synchronized void awaitIdle() {
        try {
            while (isBusy) {
                wait();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new KvsException("interrupted while waiting for the subscribers");
        }
    }

    private synchronized void next() {
        isBusy = false;
        if (isDue) {
            Threads.start(name, this::call);
            isBusy = true;
        }
        notifyAll();
    }

    private void call() {
        IS_WORKER.set(true);
        synchronized (this) {
            isDue = false;
        }
        try {
            work.run();
        } finally {
            next();
        }
    }
}
