/** `ringlet bench`: measures throughput and latency with the engine in `lib/bench/`. */
import type { BenchArguments } from '../bench/arguments.ts';
import { runBenchmark } from '../bench/benchmark.ts';
import type { ExitStatus } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The time that a benchmark has after Ctrl-C to print its partial results and write its report. */
const INTERRUPT_GRACE_MS = 5000;

export async function bench(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const status = await runBenchmark(given, { ...terminal, interruptGraceMs: INTERRUPT_GRACE_MS });
  terminal.signal.throwIfAborted();
  return status;
}
