/** The write with the later timestamp wins, so a clock that is ahead hides later writes. A plain `set` corrects that. */
import { defineWorkload } from 'ringlet/bench';

export default defineWorkload({
  instances: 2,
  setup: () => ({ count: 0, busy: new Set<string>() }),
  start({ cluster }) {
    const profiles = cluster.map<{ version: number; atMs: number }>('profiles');
    return {
      read: (user: string) => profiles.get(user),
      save(user: string, version: number) {
        const own = { version, atMs: Date.now() };
        if (process.env.FIXED) return profiles.set(user, own);
        return profiles.update(user, (old) => (old && old.atMs > own.atMs ? old : own));
      },
    };
  },
  operations: {
    edit: {
      async run({ instance, state, random }) {
        // A user makes one edit at a time, and gives up after a failure.
        const user = `user-${random.int(20)}`;
        if (state.busy.has(user)) return;
        state.busy.add(user);
        const version = ++state.count;
        await instance.save(user, version);
        if ((await instance.read(user))?.version !== version) throw new Error('An edit was lost');
        state.busy.delete(user);
      },
    },
  },
});
