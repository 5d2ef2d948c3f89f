/**
 * The intervals and thresholds of background tasks, with their defaults.
 */

/**
 * The timing of background tasks such as failure detection, hinted handoff, anti-entropy and
 * gossip. All values are in milliseconds and must be at least 1.
 *
 * Shorter intervals detect and repair problems sooner, but use more CPU time. An idle node checks
 * for due tasks once per second, or more often if an interval is shorter than that.
 */
export interface Background {
  /** The interval in milliseconds between health probes of an unresponsive node. @default 250 */
  readonly probeMs: number;
  /**
   * The time in milliseconds without any message from a node after which it gets a health probe.
   * Each node probes eight neighbors. Clusters of more than nine nodes wait up to eight times longer.
   *
   * @default 1000
   */
  readonly idleProbeMs: number;
  /**
   * The time in milliseconds without a response after which the failure detector marks a node as
   * down. A node that is often slow gets more time. Increase it if busy nodes are wrongly marked as
   * down.
   *
   * @default 2000
   */
  readonly downMs: number;
  /**
   * The interval in milliseconds between attempts to deliver hints to nodes that have recovered
   * (hinted handoff).
   *
   * @default 100
   */
  readonly handoffMs: number;
  /**
   * The interval in milliseconds between anti-entropy rounds, in which a node compares its
   * partitions with another replica node and repairs the differences.
   *
   * @default 10000
   */
  readonly antiEntropyMs: number;
  /**
   * The duration in milliseconds of one scrub pass, in which a node reads all its data to find
   * corruption while other nodes still have intact replicas.
   *
   * @default 86400000 (a day)
   */
  readonly scrubPeriodMs: number;
  /**
   * The interval in milliseconds between attempts at tombstone garbage collection for a partition,
   * which permanently removes deleted keys. Clusters of more than 64 nodes
   * [wait longer](operating.md#many-nodes) if a partition has few of them.
   *
   * @default 5000
   */
  readonly collectMs: number;
  /**
   * The interval in milliseconds between gossip rounds, in which a node exchanges ring membership
   * with a random peer.
   *
   * @default 1000
   */
  readonly gossipMs: number;
  /**
   * The time in milliseconds without writes after which a node flushes its write buffer,
   * truncates its logs, and releases unused memory and disk space. A node that receives only a few
   * writes, or that has buffered many small records, waits four times as long. While writes
   * continue, it flushes many small records early at most once in 60 such periods.
   *
   * @default 5000
   */
  readonly idleMs: number;
  /**
   * The p99 request latency in milliseconds above which background work is throttled. On a slow
   * machine, the threshold is instead 1.5 times the latency without background work, if that is
   * higher.
   *
   * @default 20, plus 4 times the largest `zoneLatencyMs`
   */
  readonly latencyMsMax: number;
  /**
   * The length in milliseconds of the sliding window over which p99 latency is measured for
   * `latencyMsMax`.
   *
   * @default 60000
   */
  readonly latencyWindowMs: number;
}

export const defaultBackground: Background = Object.freeze({
  probeMs: 250,
  idleProbeMs: 1000,
  downMs: 2000,
  handoffMs: 100,
  antiEntropyMs: 10_000,
  scrubPeriodMs: 86_400_000,
  collectMs: 5000,
  gossipMs: 1000,
  idleMs: 5000,
  latencyMsMax: 20,
  latencyWindowMs: 60_000,
});

/** The maximum interval of a background task: 100 years, which effectively disables the task. */
export const BACKGROUND_MS_MAX = 3_155_760_000_000;
