/** Changes a password and reads it back with R=1. With FIXED, it uses strict quorums that overlap. */
import { json } from 'ringlet';
import { defineWorkload } from 'ringlet/bench';

export default defineWorkload({
  setup: ({ cluster }) => ({
    users: cluster.bucket('users', {
      codec: json<number>(),
      replication: process.env.FIXED ? { strict: true } : { r: 1 },
    }),
    count: 0,
  }),
  operations: {
    changePassword: {
      async run({ state }) {
        const password = state.count++;
        await state.users.put(`user-${password}`, password);
        const { siblings } = await state.users.get(`user-${password}`);
        if (!siblings.includes(password)) throw new Error('the new password was rejected');
      },
    },
  },
});
