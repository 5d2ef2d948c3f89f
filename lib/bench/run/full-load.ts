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

/** An open loop takes its scheduled time, plus the time by which its backlog grows. */
export function openLoopLoad(targetPerSecond: number, scheduledCount: number): FullLoad {
  let [firstHalfMs, secondHalfMs] = [0, 0];
  return {
    onFinished(index, latencyMs) {
      if (index < scheduledCount / 2) firstHalfMs += latencyMs;
      else secondHalfMs += latencyMs;
    },
    secondsFor(count) {
      if (count < scheduledCount || count < 2) return null;
      // The mean latencies of the halves are half a phase apart, so the whole growth is twice theirs.
      const growthMs =
        2 * (secondHalfMs / Math.floor(count / 2) - firstHalfMs / Math.ceil(count / 2));
      return count / targetPerSecond + Math.max(0, growthMs) / 1000;
    },
  };
}
