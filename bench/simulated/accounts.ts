/** A workload of transactions, some of which share one account. */
import { defineWorkload } from '../../lib/benchmarking/define-workload.ts';

const BANK = 'bank';

export default defineWorkload({
  async setup({ cluster, records }) {
    const accounts = cluster.map<number>('accounts');
    const keys = Array.from({ length: records }, (_, id) => `${id}`);
    await accounts.setMany([BANK, ...keys].map((key) => [key, 0]));
    return { accounts, keys };
  },
  operations: {
    payFee: {
      run({ cluster, state: { accounts, keys }, random }) {
        const items = [
          [accounts, random.pick(keys)],
          [accounts, BANK],
        ] as const;
        return cluster.transaction(items, ([own = 0, bank = 0]) => [own - 1, bank + 1]);
      },
    },
    transfer: {
      run({ cluster, state: { accounts, keys }, random }) {
        const [from, to] = [random.pick(keys), random.pick(keys)];
        return cluster.transaction(async (tx) => {
          const view = tx.map(accounts);
          await view.set(from, (await view.get(from))! - 1);
          await view.set(to, (await view.get(to))! + 1);
        });
      },
    },
    balance: { run: ({ state, random }) => state.accounts.get(random.pick(state.keys)) },
  },
  async verify({ state }) {
    let total = 0;
    for await (const balance of state.accounts.values()) total += balance;
    return total === 0 || `the balances add up to ${total}`;
  },
});
