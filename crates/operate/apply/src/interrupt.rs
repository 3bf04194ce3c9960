//! Ctrl-C and SIGTERM. They end the process at once, except in the two functions here, which must not be nested.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

const SIGNALS: [i32; 2] = [SIGINT, SIGTERM];

struct Flags {
    may_exit: Arc<AtomicBool>,
    is_pending: Arc<AtomicBool>,
}

static FLAGS: LazyLock<Flags> = LazyLock::new(|| {
    let flags = Flags { may_exit: Arc::new(AtomicBool::new(true)), is_pending: Arc::default() };
    for signal in SIGNALS {
        // Without the handlers, a signal ends the process as usual.
        let _ = flag::register_conditional_default(signal, Arc::clone(&flags.may_exit))
            .and_then(|_| flag::register(signal, Arc::clone(&flags.is_pending)));
    }
    flags
});

/// Delays all signals until `work` is done, and then ends the process if there was one. For work on which clients
/// depend, such as the second half of a switchover.
pub(crate) fn uninterrupted<T>(work: impl FnOnce() -> T) -> T {
    FLAGS.may_exit.store(false, Ordering::SeqCst);
    let result = work();
    FLAGS.may_exit.store(true, Ordering::SeqCst);
    if check().is_err() {
        let _ = low_level::raise(SIGINT);
    }
    result
}

/// A signal has asked the process to stop.
#[derive(Debug)]
pub struct Interrupted;

/// Lets `work` clean up after a signal. It must call [`check`] often. In case it hangs, a second signal ends the process.
pub fn with_cleanup<T, E: From<Interrupted>>(work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    FLAGS.may_exit.store(false, Ordering::SeqCst);
    // Handlers run in the order of their registration, so these only affect the next signal.
    let handlers = SIGNALS.map(|signal| flag::register(signal, Arc::clone(&FLAGS.may_exit)));
    let result = work();
    FLAGS.may_exit.store(true, Ordering::SeqCst);
    for handler in handlers.into_iter().flatten() {
        low_level::unregister(handler);
    }
    check()?;
    result
}

/// Fails once a signal has arrived.
pub fn check() -> Result<(), Interrupted> {
    if FLAGS.is_pending.load(Ordering::SeqCst) { Err(Interrupted) } else { Ok(()) }
}
