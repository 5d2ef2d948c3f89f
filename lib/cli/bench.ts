/** `ringlet bench`: measures throughput and latency with `lib/benchmarking/`. */
import { fileURLToPath } from 'node:url';
import { runBenchmark } from '../benchmarking/benchmark.ts';
import { runCountGate } from '../benchmarking/counts/gate.ts';
import { isSecondRun, serveSecondRun } from '../benchmarking/counts/second-run.ts';
import type { BenchArguments } from '../benchmarking/options/arguments.ts';
import type { ExitStatus } from '../terminal/exit.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The time that a benchmark has after Ctrl-C to print its partial results and write its report. */
const INTERRUPT_GRACE_MS = 5000;

export async function bench(given: BenchArguments, terminal: Terminal): Promise<ExitStatus> {
  const patient = { ...terminal, interruptGraceMs: INTERRUPT_GRACE_MS };
  if (isSecondRun()) return serveSecondRun(patient);
  const main = fileURLToPath(new URL('./main.ts', import.meta.url));
  const status = await (given.counts === undefined
    ? runBenchmark(given, patient)
    : runCountGate(main, given, patient));
  terminal.signal.throwIfAborted();
  return status;
}
