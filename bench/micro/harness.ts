/**
 * The microbenchmark harness. Each `*.bench.ts` file times a few named steps, and `npm run bench --
 * micro` runs all of the files. With `--smoke`, each step runs only a few times to check that it
 * still works.
 */
import { Bench } from 'tinybench';

/** Stores each step's result, so that the JIT cannot eliminate the step as dead code. */
export const sink: { value: unknown } = { value: null };

const isSmoke = process.argv.includes('--smoke');

/**
 * Times each step and prints its latency in nanoseconds per call.
 * @param callsPerStep The number of calls that one step makes.
 */
export async function measure(
  question: string,
  steps: Readonly<Record<string, () => unknown>>,
  callsPerStep = 1,
): Promise<void> {
  const bench = new Bench(
    isSmoke ? { iterations: 2, time: 0, warmup: false } : { time: 300, warmupTime: 100 },
  );
  for (const [name, step] of Object.entries(steps)) {
    bench.add(name, () => {
      sink.value = step();
    });
  }
  await bench.run();
  const rows = bench.tasks.map(({ name, result }) => {
    if (result.state !== 'completed')
      throw new Error(
        `The microbenchmark "${name}" did not complete. Its state is: ${result.state}`,
      );
    const { latency } = result;
    const nanos = (milliseconds: number) => Math.round((milliseconds * 1e6) / callsPerStep);
    return { step: name, 'median ns': nanos(latency.p50), 'p99 ns': nanos(latency.p99) };
  });
  console.log(question);
  console.table(rows);
}

/** Repeats a step to amortize the timer's overhead, and returns the last result. */
export function repeat(count: number, step: () => unknown): unknown {
  let last: unknown;
  for (let done = 0; done < count; done++) last = step();
  return last;
}
