//! A progress bar for long work in a terminal.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// The bar only appears if the work takes longer than this.
const SHOW_AFTER: Duration = Duration::from_millis(700);

/// A bar on standard error.
#[derive(Debug)]
pub(super) struct Progress {
    bar: ProgressBar,
    /// A thread that shows the bar after a while. Dropping the sender ends it.
    timer: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Progress {
    /// Starts to count `total` steps. The bar is shown only in a terminal.
    pub(super) fn start(label: &'static str, total: usize, is_terminal: bool) -> Self {
        let bar = ProgressBar::with_draw_target(Some(total as u64), ProgressDrawTarget::hidden());
        let style = ProgressStyle::with_template("{msg} [{bar:30}] {pos}/{len} {elapsed}");
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()).progress_chars("=> "));
        bar.set_message(label);
        // The bar and the log would overwrite each other.
        let is_shown = is_terminal && !super::logging::is_enabled();
        let timer = is_shown.then(|| {
            let (sender, finished) = channel();
            let bar = bar.clone();
            let show = move || {
                if finished.recv_timeout(SHOW_AFTER) == Err(RecvTimeoutError::Timeout) {
                    bar.set_draw_target(ProgressDrawTarget::stderr());
                    bar.enable_steady_tick(Duration::from_millis(200));
                }
            };
            (sender, std::thread::spawn(show))
        });
        Progress { bar, timer }
    }

    pub(super) fn step(&self) {
        self.bar.inc(1);
    }

    pub(super) fn advance(&self, steps: usize) {
        self.bar.inc(steps as u64);
    }

    /// Removes the bar.
    pub(super) fn finish(mut self) {
        if let Some((sender, thread)) = self.timer.take() {
            drop(sender);
            // The thread cannot panic, and a progress bar would not be worth failing for.
            let _ = thread.join();
        }
        self.bar.finish_and_clear();
    }
}
