/** Measures one row of the query benchmark on all sides, and formats the result. */
import assert from 'node:assert/strict';
import { formatTable } from '../../lib/terminal/output.ts';
import { labels } from '../cost/sides.ts';
import { formatFigure, median } from '../harness/measurement.ts';
import { isYcsbRow, type RowName, rows, type Variant } from './catalog.ts';
import type { Side, Turn } from './side.ts';

/** The figures of one side. CPU time and messages are those of one call. */
export interface Figures {
  readonly side: string;
  readonly variant: Variant;
  readonly cpuMicros: number;
  /** The CPU time in the first round of the warm-up. */
  readonly coldCpuMicros: number;
  readonly perSecond: number;
  readonly messages: number;
}

export const WARM_UP_ROUNDS = 2;

/** @throws if two sides with the same records return different results */
export async function measureRow(
  row: RowName,
  allSides: readonly Side[],
  { rounds, scale }: { readonly rounds: number; readonly scale: number },
): Promise<Figures[]> {
  const sides = allSides.filter(({ setup }) => setup.checkout !== null || !isYcsbRow(row));
  const calls = Math.ceil(rows[row].calls * scale);
  const turns = new Map<Side, Turn[]>(sides.map((side) => [side, []]));
  for (let round = 0; round < WARM_UP_ROUNDS + rounds; round++) {
    for (const side of sides) {
      const turn = await side.takeTurn(row, calls);
      turns.get(side)!.push(turn);
      const first = sides.find(({ setup }) => setup.records === side.setup.records)!;
      const mismatch = `${row}: the results of ${side.label} (${side.setup.variant}) differ from those of ${first.label}.`;
      assert.equal(turn.checksum, turns.get(first)![round]!.checksum, mismatch);
    }
  }
  return [...turns].map(([{ label, setup }, own]) => {
    const perCall = (name: 'cpuMicros' | 'elapsedMs' | 'messages') =>
      median(own.slice(WARM_UP_ROUNDS).map((turn) => turn[name])) / calls;
    return {
      side: label,
      variant: setup.variant,
      cpuMicros: perCall('cpuMicros'),
      coldCpuMicros: own[0]!.cpuMicros / calls,
      perSecond: 1000 / perCall('elapsedMs'),
      messages: perCall('messages'),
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
      ...[own.cpuMicros, own.coldCpuMicros, own.perSecond, own.messages].map(formatFigure),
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
  return formatTable([[row, 'CPU µs', 'cold', 'calls/s', 'messages', ...ratios], ...lines]);
}
