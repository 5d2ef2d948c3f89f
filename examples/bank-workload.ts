/**
 * A benchmark workload with a transaction, a secondary index and a job queue. It uses a fixed set of
 * keys and job IDs, so neither its data nor its backlog grows with the duration.
 *
 *     npx ringlet bench --workload examples/bank-workload.ts
 */

import { JobQueue } from '../lib/adapters/jobs.ts'; // In your application, import from 'ringlet/jobs'.
import { defineWorkload } from '../lib/benchmarking/define-workload.ts'; // In your application, import from 'ringlet/bench'.

type Account = { branch: number; balance: number };

const OPENING_BALANCE = 1000;
const BRANCH_COUNT = 100;
const BATCH_SIZE = 100;

const keyOf = (account: number): string => `account-${account}`;

export default defineWorkload({
  async setup({ cluster, records, isLoaded, signal }) {
    if (records < 2) throw new Error('A transfer needs two accounts. Pass --records 2 or more.');
    const accounts = cluster.map<Account>('accounts').withIndexes({ byBranch: 'branch' });
    for (let first = 0; !isLoaded && first < records; first += BATCH_SIZE) {
      const ids = Array.from(
        { length: Math.min(BATCH_SIZE, records - first) },
        (_, i) => first + i,
      );
      await accounts.setMany(
        ids.map((id) => [keyOf(id), { branch: id % BRANCH_COUNT, balance: OPENING_BALANCE }]),
      );
    }

    const audits = new JobQueue<string>(cluster, 'audits');
    const auditTimes = cluster.map<number>('audit-times');
    const worker = audits.work((branch) => auditTimes.set(branch, Date.now()), {
      concurrency: 16,
      signal,
    });
    return { accounts, audits, worker };
  },

  operations: {
    balance: {
      weight: 70,
      run: ({ state, random, records }) => state.accounts.get(keyOf(random.int(records))),
    },

    listBranch: {
      weight: 10,
      async run({ state, random }) {
        const query = { index: 'byBranch', equals: random.int(BRANCH_COUNT), limit: 10 } as const;
        const balances: number[] = [];
        for await (const { balance } of state.accounts.values(query)) balances.push(balance);
        return balances;
      },
    },

    transfer: {
      weight: 20,
      async run({ cluster, state: { accounts, audits }, random, records }) {
        const from = random.int(records);
        const to = (from + 1 + random.int(records - 1)) % records;
        const amount = 1 + random.int(50);
        // The job's ID is the branch, so each branch has at most one unfinished audit.
        const branch = `branch-${from % BRANCH_COUNT}`;
        const audit = audits.prepare({ id: branch });
        await cluster.transaction(
          [[accounts, keyOf(from)], [accounts, keyOf(to)], audit.item],
          ([payer, payee, job]) => {
            if (!payer || !payee) throw new Error(`Account ${payer ? to : from} does not exist.`);
            return [
              { ...payer, balance: payer.balance - amount },
              { ...payee, balance: payee.balance + amount },
              audit.add(branch, job),
            ];
          },
        );
      },
    },
  },

  // Transfers are atomic, so no fault may change the total.
  async verify({ state }) {
    let change = 0;
    for await (const { balance } of state.accounts.values()) change += balance - OPENING_BALANCE;
    if (change !== 0) throw new Error(`The total of all accounts has changed by ${change}.`);
  },

  // The signal has aborted by now, so the worker is stopping.
  teardown: ({ state }) => state.worker,
});
