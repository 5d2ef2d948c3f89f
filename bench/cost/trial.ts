/** One run of one case of the cost benchmark, in which the sides take short turns. */
import { round } from '../../lib/terminal/output.ts';
import { type Measurement, type MetricName, median } from '../harness/measurement.ts';
import { runAsTrial } from '../harness/trial.ts';
import { alternate } from '../stages/alternate.ts';
import { startMeter } from './meter.ts';
import { Side, type Turn } from './side.ts';
import type { Steps } from './side-process.ts';
import { sidesOf, type TrialOptions } from './sides.ts';

type Figures = Measurement['figures'];

/** The warm-up consists of four equal parts, of which the first is the cold measurement. */
const WARM_UP_PART_COUNT = 4;
const ROUNDS_PER_WARM_UP_PART = 2;

await runAsTrial(async (options: TrialOptions): Promise<Measurement[]> => {
  const sides = await Promise.all(sidesOf(options).map((setup) => Side.start(setup)));
  const meter = startMeter(sides.flatMap(({ pids }) => pids));
  const figures = await measureCpuTime(sides, options);
  const othersShare = meter();
  await Promise.all(sides.map((side) => side.finish()));
  const { durability, processes, inFlight } = options.definition;
  return sides.map(({ setup }, index) => ({
    name: options.name,
    settings: { store: setup.label, durability, processes, inFlight },
    figures: { ...figures[index], ...(!Number.isNaN(othersShare) && { othersShare }) },
  }));
});

/** Warms up the sides, and returns the cold turns of each. */
async function warmUp(sides: readonly Side[], { definition }: TrialOptions): Promise<Turn[][]> {
  const roundCount = WARM_UP_PART_COUNT * ROUNDS_PER_WARM_UP_PART;
  const count = Math.ceil(definition.warmUpCount / roundCount);
  const turns = await alternate(sides, roundCount, (side) => side.takeTurn(count));
  return turns.map((own) => own.slice(0, ROUNDS_PER_WARM_UP_PART));
}

/** Measures each side's CPU time per operation, and its ratio to that of the first side. */
async function measureCpuTime(sides: readonly Side[], options: TrialOptions): Promise<Figures[]> {
  const { definition, rounds, countsSteps } = options;
  const countSteps = () => Promise.all(sides.map((side) => (countsSteps ? side.countSteps() : {})));
  const cold = await warmUp(sides, options);
  const stepsBefore = await countSteps();
  const warm = await alternate(sides, rounds, (side) => side.takeTurn(definition.countPerTurn));
  const stepsAfter = await countSteps();
  return warm.map((turns, index) => {
    const ratios = turns.map((turn, at) => cpuMicrosOf([turn]) / cpuMicrosOf([warm[0]![at]!]));
    return {
      opsPerSecond: Math.round(rateOf(turns)),
      cpuMicros: round(cpuMicrosOf(turns), 2),
      cpuRatio: round(median(ratios), 2),
      coldCpuRatio: round(cpuMicrosOf(cold[index]!) / cpuMicrosOf(cold[0]!), 2),
      ...stepsPerOperation(stepsBefore[index]!, stepsAfter[index]!, sumOf(turns, 'count')),
    };
  });
}

function stepsPerOperation(before: Steps, after: Steps, operationCount: number): Figures {
  const names = Object.keys(after) as MetricName[];
  return Object.fromEntries(
    names.map((name) => [name, round((after[name]! - before[name]!) / operationCount, 3)]),
  );
}

function cpuMicrosOf(turns: readonly Turn[]): number {
  return sumOf(turns, 'cpuMicros') / sumOf(turns, 'count');
}

function rateOf(turns: readonly Turn[]): number {
  return sumOf(turns, 'count') / sumOf(turns, 'seconds');
}

function sumOf(turns: readonly Turn[], name: 'count' | 'seconds' | 'cpuMicros'): number {
  return turns.reduce((sum, turn) => sum + turn[name], 0);
}
