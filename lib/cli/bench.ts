/** `ringlet bench`: measures throughput and latency with `lib/benchmarking/engine/`. */
import type { BenchArguments } from '../benchmarking/engine/arguments.ts';
import { runBenchmark } from '../benchmarking/engine/benchmark.ts';
import type { ExitStatus } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The time that a benchmark has after Ctrl-C to print its partial results and write its report. */
const INTERRUPT_GRACE_MS = 5000;

export async function bench(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const status = await runBenchmark(given, { ...terminal, interruptGraceMs: INTERRUPT_GRACE_MS });
  terminal.signal.throwIfAborted();
  return status;
}
