/**
 * A workload whose data shows whether a backup is a consistent snapshot, and from what time.
 *
 * - Transfers between accounts preserve the total balance.
 * - A chain writes key 0, key 1 and so on (its links), each after the previous write was
 *   acknowledged. The keys are on different nodes, so an inconsistent backup has gaps.
 * - Large values fill the WALs, so that stores rotate their logs and followers checkpoint.
 */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { Cluster } from '../../../lib/index.ts';

const ACCOUNT_COUNT = 50;
const TRANSFERRER_COUNT = 8;
const CHAIN_COUNT = 4;
const FILLER_COUNT = 2;
const FILLER_BYTES = 8000;

export interface LedgerReading {
  readonly problems: readonly string[];
  /** The keys of all chains. */
  readonly links: ReadonlySet<string>;
}

function linkKey(chain: string, index: number): string {
  return `${chain}/${String(index).padStart(9, '0')}`;
}

/**
 * Runs the workload until `isOver` returns true.
 * @param run An ID that differs for each call on the same data directory.
 */
export async function writeLedger(
  cluster: Cluster,
  run: string,
  random: Prng,
  isOver: () => boolean,
  onLink: (key: string) => void,
): Promise<void> {
  const accounts = cluster.map<number>('accounts');
  const links = cluster.map<number>('links');
  const fillers = cluster.map<string>('fillers');
  const transfer = () => {
    const from = random.int(ACCOUNT_COUNT);
    const to = (from + 1 + random.int(ACCOUNT_COUNT - 1)) % ACCOUNT_COUNT;
    const amount = 1 + random.int(1000);
    const items = [
      [accounts, `${from}`],
      [accounts, `${to}`],
    ] as const;
    return cluster.transaction(items, ([one = 0, other = 0]) => [one - amount, other + amount]);
  };
  const fill = () => fillers.set(`${random.int(500)}`, 'x'.repeat(FILLER_BYTES));
  const repeat = (count: number, step: (writer: number, index: number) => Promise<unknown>) =>
    Array.from({ length: count }, async (_, writer) => {
      for (let index = 0; !isOver(); index++) await step(writer, index);
    });
  await Promise.all([
    ...repeat(TRANSFERRER_COUNT, transfer),
    ...repeat(CHAIN_COUNT, async (chain, index) => {
      const key = linkKey(`${run}.${chain}`, index);
      await links.set(key, index);
      onLink(key);
    }),
    ...repeat(FILLER_COUNT, fill),
  ]);
}

export async function readLedger(cluster: Cluster): Promise<LedgerReading> {
  const problems: string[] = [];
  let sum = 0;
  for await (const [, amount] of cluster.map<number>('accounts').entries()) sum += amount;
  if (sum !== 0) problems.push(`inconsistent snapshot: the balances total ${sum}, not 0`);
  const counts = new Map<string, number>();
  const links = new Set<string>();
  for await (const [key] of cluster.map<number>('links').entries()) {
    const [chain = '', index] = String(key).split('/');
    const expected = counts.get(chain) ?? 0;
    if (Number(index) !== expected)
      problems.push(`inconsistent snapshot: a chain has a gap at ${linkKey(chain, expected)}`);
    counts.set(chain, Number(index) + 1);
    links.add(String(key));
  }
  return { problems, links };
}
