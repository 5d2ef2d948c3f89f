/** Measures one row of the query benchmark on all sides, and formats the result. */
import assert from 'node:assert/strict';
import { formatTable } from '../../lib/terminal/output.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import { alternate } from '../stages/alternate.ts';
import { labels } from '../stages/sides.ts';
import { isYcsbRow, type RowName, rows, type Variant } from './catalog.ts';
import type { Side, Turn } from './side.ts';
import type { Series } from './side-process.ts';

/** The figures of one side. CPU time and messages are those of one call. */
export interface Figures {
  readonly side: string;
  readonly variant: Variant;
  /** The CPU time of queries with new random arguments, in a process that has warmed up. */
  readonly cpuMicros: number;
  readonly perSecond: number;
  readonly messages: number;
  /** The CPU time of the first queries of a new process. */
  readonly coldCpuMicros?: number | undefined;
  /** The CPU time of queries that have run before with the same arguments. */
  readonly warmCpuMicros?: number | undefined;
  readonly warmMessages?: number | undefined;
}

interface Size {
  readonly rounds: number;
  readonly scale: number;
}

export const WARM_UP_ROUNDS = 2;

/** A turn of repeated queries runs them this many times, because a single pass is too short to time. */
const PASS_COUNT = 5;

/** Returns a series whose arguments differ from those of all other rows and rounds. */
function seriesOf(row: RowName, round: number, scale: number): Series {
  const names = Object.keys(rows);
  const seed = 1 + round * names.length + names.indexOf(row);
  return { row, calls: Math.ceil(rows[row].calls * scale), passes: 1, seed };
}

/**
 * Gives each side a turn in each round, and returns the turns by side.
 * @throws if two sides with the same records return different results
 */
async function compareTurns(
  row: RowName,
  sides: readonly Side[],
  roundCount: number,
  takeTurn: (side: Side, round: number) => Promise<Turn>,
): Promise<Map<Side, Turn[]>> {
  const turns = await alternate(sides, roundCount, takeTurn);
  const checksums = turns.map((own) => own.map(({ checksum }) => checksum));
  for (const [index, { label, setup }] of sides.entries()) {
    const first = sides.findIndex((side) => side.setup.records === setup.records);
    const mismatch = `${row}: the results of ${label} (${setup.variant}) differ from those of ${sides[first]!.label}.`;
    assert.deepEqual(checksums[index], checksums[first], mismatch);
  }
  return new Map(sides.map((side, index) => [side, turns[index]!]));
}

/**
 * Returns the CPU time of one call right after opening, by side. The sides must not be running.
 * Variants that change a running cluster and YCSB rows have no such figure.
 */
export async function measureCold(
  row: RowName,
  allSides: readonly Side[],
  { scale }: Size,
): Promise<Map<Side, number>> {
  if (isYcsbRow(row)) return new Map();
  const sides = allSides.filter(({ setup }) => ['healthy', 'large'].includes(setup.variant));
  const series = seriesOf(row, 0, scale);
  const turns = await compareTurns(row, sides, 1, async (side) => {
    await side.start();
    const turn = await side.takeTurn(series);
    await side.close();
    return turn;
  });
  return new Map([...turns].map(([side, [turn]]) => [side, turn!.cpuMicros / series.calls]));
}

/** @param cold The result of {@link measureCold} for this row. */
export async function measureRow(
  row: RowName,
  allSides: readonly Side[],
  { rounds, scale }: Size,
  cold: ReadonlyMap<Side, number>,
): Promise<Figures[]> {
  const sides = allSides.filter(({ setup }) => setup.checkout !== null || !isYcsbRow(row));
  const roundCount = WARM_UP_ROUNDS + rounds;
  const fresh = await compareTurns(row, sides, roundCount, async (side, round) => {
    if (row === 'count') await side.change();
    return side.takeTurn(seriesOf(row, round, scale));
  });
  const series = seriesOf(row, 0, scale);
  const { calls } = series;
  const passes = calls > 1 ? PASS_COUNT : 1;
  const repeated = isYcsbRow(row)
    ? undefined
    : await compareTurns(row, sides, roundCount, (side) => side.takeTurn({ ...series, passes }));
  return sides.map((side) => {
    const perTurn = (turns: typeof fresh, name: 'cpuMicros' | 'elapsedMs' | 'messages') => {
      const measured = turns.get(side)!.slice(WARM_UP_ROUNDS);
      return median(measured.map((turn) => turn[name]));
    };
    return {
      side: side.label,
      variant: side.setup.variant,
      cpuMicros: perTurn(fresh, 'cpuMicros') / calls,
      perSecond: (1000 * calls) / perTurn(fresh, 'elapsedMs'),
      messages: perTurn(fresh, 'messages') / calls,
      coldCpuMicros: cold.get(side),
      warmCpuMicros: repeated && perTurn(repeated, 'cpuMicros') / (passes * calls),
      warmMessages: repeated && perTurn(repeated, 'messages') / (passes * calls),
    };
  });
}

/** Formats each side's figures, with its ratios to the other stores and to its healthy variant. */
export function formatRow(row: string, all: readonly Figures[]): string[] {
  const others = [...new Set(all.map(({ side }) => side))].filter((side) => side !== labels.own);
  const hasVariants = all.some(({ variant }) => variant !== 'healthy');
  const lines = all.map((own) => {
    const ratio = (name: 'cpuMicros' | 'perSecond', side: string, variant: Variant) => {
      const other = all.find((one) => one.side === side && one.variant === variant);
      return other === undefined || other === own ? '' : formatFigure(own[name] / other[name]);
    };
    return [
      hasVariants ? `  ${own.side}, ${own.variant}` : `  ${own.side}`,
      ...[own.cpuMicros, own.coldCpuMicros, own.warmCpuMicros, own.perSecond, own.messages].map(
        (figure) => (figure === undefined ? '' : formatFigure(figure)),
      ),
      ...others.map((side) =>
        own.side === labels.sqlite ? '' : ratio('cpuMicros', side, own.variant),
      ),
      ...(hasVariants
        ? [ratio('cpuMicros', own.side, 'healthy'), ratio('perSecond', own.side, 'healthy')]
        : []),
    ];
  });
  const ratios = others.map((side) => `CPU vs ${side}`);
  if (hasVariants) ratios.push('CPU vs healthy', 'rate vs healthy');
  return formatTable([
    [row, 'CPU µs', 'cold', 'repeated', 'calls/s', 'messages', ...ratios],
    ...lines,
  ]);
}
