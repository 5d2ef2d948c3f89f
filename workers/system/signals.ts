/** The signals that ask a process to shut down. The CLI and job workers treat them alike. */

/**
 * The shutdown signals, which are sent by Ctrl-C, by a supervisor and by a terminal that closes.
 */
export const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export type StopSignal = (typeof stopSignals)[number];

/**
 * Signals within this time of the first one count as one, because the terminal and a parent process
 * such as npm may both deliver the same Ctrl-C.
 */
export const SAME_SIGNAL_MS = 1000;
