/**
 * Transfers between indexed accounts. Every consistent state has the same total, and has each account
 * in both indexes under its current values.
 */
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { Cluster } from '../../../lib/index.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const ACCOUNT_COUNT = 200;
const BRANCH_COUNT = 8;
const OPENING_BALANCE = 1000;

/** `transferCount` shows whether a backup has the transfers that were acknowledged before it began. */
type Account = { balance: number; branch: number; transferCount: number; note: string };

function accountsOf(cluster: Cluster) {
  return cluster.map<Account>('accounts').withIndexes({ byBalance: 'balance', byBranch: 'branch' });
}

export async function createAccounts(cluster: Cluster): Promise<void> {
  const account = { balance: OPENING_BALANCE, branch: 0, transferCount: 0, note: 'x'.repeat(300) };
  await accountsOf(cluster).setMany(
    Array.from({ length: ACCOUNT_COUNT }, (_, id) => [`${id}`, account] as const),
  );
}

/** Returns a function that makes one random transfer, which changes all indexed fields. */
export function transferrer(cluster: Cluster, random: Prng): () => Promise<unknown> {
  const accounts = accountsOf(cluster);
  return () => {
    const from = random.int(ACCOUNT_COUNT);
    const to = (from + 1 + random.int(ACCOUNT_COUNT - 1)) % ACCOUNT_COUNT;
    const amount = 1 + random.int(100);
    const items = [
      [accounts, `${from}`],
      [accounts, `${to}`],
    ] as const;
    return cluster.transaction(items, ([one, other]) => [
      book(one!, -amount),
      book(other!, amount),
    ]);
  };
}

function book({ balance, branch, transferCount, note }: Account, amount: number): Account {
  return {
    balance: balance + amount,
    branch: (branch + 1) % BRANCH_COUNT,
    transferCount: transferCount + 1,
    note,
  };
}

/** Returns the problems of a restored cluster that must have at least this many transfers. */
export async function auditAccounts(cluster: Cluster, transferCountMin: number): Promise<string[]> {
  const accounts = accountsOf(cluster);
  const all = await listOf(accounts.values());
  const problems: string[] = [];
  const excess = all.reduce((sum, { balance }) => sum + balance, -ACCOUNT_COUNT * OPENING_BALANCE);
  if (excess !== 0) problems.push(`the total of ${all.length} accounts is off by ${excess}`);
  const transferCount = all.reduce((sum, account) => sum + account.transferCount, 0) / 2;
  if (transferCount < transferCountMin)
    problems.push(`the backup has ${transferCount} of ${transferCountMin} acknowledged transfers`);
  for (const index of ['byBalance', 'byBranch'] as const) {
    const keys = await listOf(accounts.keys({ index }));
    const counts = [keys.length, new Set(keys).size, await accounts.count({ index })];
    if (counts.some((count) => count !== ACCOUNT_COUNT))
      problems.push(`${index} has ${counts.join(', ')} instead of ${ACCOUNT_COUNT} entries`);
  }
  return problems;
}
