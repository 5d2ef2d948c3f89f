/**
 * `npm run bench -- unique`: compares the CPU time of writes to a map that has a unique index with the
 * same writes as transactions on two maps, of which the second stores the owner of each value.
 */
import { Command } from 'commander';
import { Cluster } from '../lib/index.ts';
import { integer, JSON_DESCRIPTION } from '../lib/terminal/options.ts';
import { createOutput } from '../lib/terminal/output.ts';
import { readArguments } from './harness/command.ts';

interface User {
  readonly email: string;
  readonly bio: string;
}

type Write = (id: string, user: User, oldEmail: string) => Promise<unknown>;
type Side = Readonly<Record<'insert' | 'change' | 'keep', Write>>;

const BIO = 'x'.repeat(200);

function withIndex(cluster: Cluster): Side {
  const users = cluster
    .map<User>('indexed')
    .withIndexes({ byEmail: { fields: 'email', unique: true } });
  const set: Write = (id, user) => users.set(id, user);
  return { insert: set, change: set, keep: (id, user) => users.update(id, () => user) };
}

function withTwoMaps(cluster: Cluster): Side {
  const users = cluster.map<User>('users');
  const emails = cluster.map<string>('emails');
  const claim = (id: string, owner: string | undefined): string => {
    if (owner !== undefined) throw new Error('The email address is taken.');
    return id;
  };
  return {
    insert: (id, user) =>
      cluster.transaction(
        [
          [users, id],
          [emails, user.email],
        ],
        ([, owner]) => [user, claim(id, owner)],
      ),
    change: (id, user, oldEmail) =>
      cluster.transaction(
        [
          [users, id],
          [emails, user.email],
          [emails, oldEmail],
        ],
        ([, owner]) => [user, claim(id, owner), undefined],
      ),
    keep: (id, user) => users.update(id, () => user),
  };
}

/** Returns the CPU time in milliseconds of one round. The sides take turns at going first. */
async function measure(
  write: Write,
  kind: keyof Side,
  round: string,
  clients: number,
): Promise<number> {
  const start = process.cpuUsage();
  let next = 0;
  const client = async (): Promise<void> => {
    while (next < writes) {
      const id = `${round} ${next++}`;
      const [oldEmail, newEmail] = [`${id}@example.com`, `${id}@example.org`];
      await write(id, { email: kind === 'insert' ? oldEmail : newEmail, bio: BIO }, oldEmail);
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1000;
}

const {
  writes,
  rounds,
  json = false,
} = readArguments<{ writes: number; rounds: number; json?: boolean }>(
  new Command('npm run bench -- unique')
    .description('Compare a unique index with a second map that stores the owner of each value.')
    .option('--writes <count>', 'number of writes in each round', integer(1, 1_000_000), 1000)
    .option('--rounds <count>', 'number of measured rounds', integer(1, 100), 5)
    .option('--json', JSON_DESCRIPTION),
);
const output = createOutput(json);
await using cluster = await Cluster.open({ requestTimeoutMs: 60_000 });
const sides = [withIndex(cluster), withTwoMaps(cluster)];
const rows = [];
for (const clients of [1, 16]) {
  const ratios = { insert: [] as number[], change: [] as number[], keep: [] as number[] };
  // The first round is a warm-up.
  for (let round = 0; round <= rounds; round++) {
    for (const kind of ['insert', 'change', 'keep'] as const) {
      const times = [0, 0];
      for (const at of round % 2 === 0 ? [0, 1] : [1, 0])
        times[at] = await measure(sides[at]![kind], kind, `${clients} ${round}`, clients);
      if (round > 0) ratios[kind].push(times[0]! / times[1]!);
    }
  }
  for (const [write, all] of Object.entries(ratios)) {
    const ratio = all.sort((one, other) => one - other)[all.length >> 1]!;
    output.say(`${write}, ${clients} in flight: ${ratio.toFixed(2)} of the CPU time with two maps`);
    rows.push({ write, clients, ratio });
  }
}
output.result({ writes, rounds, rows });
