/** Deposits into accounts, and retries a deposit that has failed. With FIXED, a deposit has an ID. */
import { isRingletError } from 'ringlet';
import { defineWorkload } from 'ringlet/bench';

interface Account {
  balance: number;
  recent: number[];
}

export default defineWorkload({
  setup: ({ cluster }) => ({ accounts: cluster.map<Account>('accounts'), count: 0 }),
  operations: {
    deposit: {
      async run({ state, random, records }) {
        const [name, id] = [`account-${random.int(records)}`, state.count++];
        const add = ({ balance, recent }: Account = { balance: 0, recent: [] }): Account =>
          process.env.FIXED && recent.includes(id)
            ? { balance, recent }
            : { balance: balance + 1, recent: process.env.FIXED ? [...recent, id] : [] };
        for (;;) {
          try {
            return await state.accounts.update(name, add);
          } catch (error) {
            if (!isRingletError(error)) throw error;
            await new Promise((resolve) => setTimeout(resolve, 100));
          }
        }
      },
    },
  },
  async verify({ state }) {
    let total = 0;
    for await (const { balance } of state.accounts.values()) total += balance;
    if (total !== state.count) throw new Error(`${state.count} deposits added up to ${total}`);
  },
});
