/**
 * Computes the time that the operations of a phase take under the full load. At its end, a phase
 * waits for the operations in flight and starts no new ones. Counting all of that wait would
 * understate the throughput of a short round with a long latency.
 */

export interface FullLoad {
  /** Called when a client is ready for its next operation, whether or not there is one. */
  onReady?(client: number, nowMs: number): void;
  /** Called when an operation completes. Operations are numbered in the order of their start. */
  onFinished?(index: number, latencyMs: number): void;
  /** Returns the time for `count` operations, or `null` if the whole elapsed time counts. */
  secondsFor(count: number): number | null;
}

/**
 * In a closed loop, each client is measured from the end of its first operation to the end of its
 * last. The first operations are left out, because they find the target's queues empty.
 */
export function closedLoopLoad(clients: number): FullLoad {
  const readyCounts = new Float64Array(clients);
  const readyMs = new Float64Array(clients);
  let [steadyCount, steadyMs] = [0, 0];
  return {
    onReady(client, nowMs) {
      if (++readyCounts[client]! > 2) {
        steadyCount += 1;
        steadyMs += nowMs - readyMs[client]!;
      }
      readyMs[client] = nowMs;
    },
    // This is Little's law. It does not apply if a client spent the phase in its first operation.
    secondsFor: (count) =>
      readyCounts.some((ready) => ready <= 2)
        ? null
        : (count * steadyMs) / steadyCount / clients / 1000,
  };
}

/** A rise in latency counts as a backlog only if it exceeds this many standard errors. */
const STANDARD_ERROR_COUNT = 3;

/** The mean of some latencies, and the variance of that mean. */
class MeanLatency {
  ms = 0;
  private count = 0;
  private squaredDeviations = 0;

  add(latencyMs: number): void {
    const deviation = latencyMs - this.ms;
    this.ms += deviation / ++this.count;
    this.squaredDeviations += deviation * (latencyMs - this.ms);
  }

  get variance(): number {
    return this.squaredDeviations / this.count ** 2;
  }
}

/** An open loop takes its scheduled time, plus the time by which its backlog grows. */
export function openLoopLoad(targetPerSecond: number, scheduledCount: number): FullLoad {
  const [firstHalf, secondHalf] = [new MeanLatency(), new MeanLatency()];
  return {
    onFinished(index, latencyMs) {
      (index < scheduledCount / 2 ? firstHalf : secondHalf).add(latencyMs);
    },
    secondsFor(count) {
      if (count < scheduledCount || count < 2) return null;
      const riseMs = secondHalf.ms - firstHalf.ms;
      const noiseMs = STANDARD_ERROR_COUNT * Math.sqrt(firstHalf.variance + secondHalf.variance);
      // The mean latencies of the halves are half a phase apart, so the whole growth is twice theirs.
      return count / targetPerSecond + (riseMs > noiseMs ? (2 * riseMs) / 1000 : 0);
    },
  };
}
