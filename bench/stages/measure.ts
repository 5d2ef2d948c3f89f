/** Measures the CPU time of a row's operations, and collects their answers. */
import { generateLoad, type Load } from './load.ts';
import type { RowResult } from './stage.ts';

/** Performs the operation with this number. A numeric result is added to the row's answer. */
type Operation = (index: number) => Promise<unknown>;

interface Rounds {
  /** The number of operations in each round. */
  readonly count?: number;
  readonly inFlight?: number;
  /** Runs before each round, and is not measured. */
  readonly prepare?: (round: number) => Promise<unknown>;
}

const ROUND_COUNT = 3;

export async function measureOnce(
  operation: Operation,
  load: Load = { first: 0, count: 1, inFlight: 1 },
): Promise<RowResult> {
  let answer = 0;
  const startMicros = nowMicros();
  const before = process.cpuUsage();
  await generateLoad(load, async (index) => {
    const result = await operation(index);
    if (typeof result === 'number') answer += result;
  });
  const { user, system } = process.cpuUsage(before);
  const cpuMs = [(user + system) / 1000 / load.count];
  return { cpuMs, periods: [[startMicros, nowMicros()]], answer };
}

/** Measures several rounds after a warm-up round. */
export async function measureRounds(
  operation: Operation,
  { count = 1, inFlight = 1, prepare }: Rounds = {},
): Promise<RowResult> {
  const rounds: RowResult[] = [];
  for (let round = 0; round <= ROUND_COUNT; round++) {
    await prepare?.(round);
    rounds.push(await measureOnce(operation, { first: round * count, count, inFlight }));
  }
  const warm = rounds.slice(1);
  return {
    cpuMs: warm.flatMap(({ cpuMs }) => cpuMs),
    periods: warm.flatMap(({ periods }) => periods),
    answer: rounds.map(({ answer }) => answer),
  };
}

function nowMicros(): number {
  return Number(process.hrtime.bigint() / 1000n);
}
