/**
 * The `INFO` command, with the server statistics that monitoring tools and user interfaces expect.
 */

import { hostTime } from '../../../../workers/system/host-time.ts';
import { databaseOf } from '../key-names.ts';
import { type Reply, ReplyText } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { wordOf } from './arguments.ts';
import {
  type ClientState,
  type CommandFamily,
  type DatabaseContext,
  onConnection,
  onDatabase,
} from './command.ts';
import { REDIS_VERSION } from './connection-commands.ts';

type Section = Readonly<Record<string, string | number>>;
type Sections = Readonly<Record<string, Section>>;

/** The arguments that select all sections. */
const allWords = ['ALL', 'EVERYTHING'];

function sectionsOf(client: ClientState): Sections {
  return {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: 'standalone',
      arch_bits: 64,
      process_id: process.pid,
      uptime_in_seconds: Math.floor(process.uptime()),
    },
    Clients: { connected_clients: [...client.all].length },
    Memory: {
      used_memory: process.memoryUsage.rss(),
      maxmemory: 0,
      maxmemory_policy: 'noeviction',
    },
    Persistence: { loading: 0 },
    Stats: { ...client.totals },
    Replication: { role: 'master', connected_slaves: 0 },
    Modules: {},
    Cluster: { cluster_enabled: 0 },
  };
}

function textOf(sections: Sections, [, ...wanted]: Request): Reply {
  const words = new Set(wanted.map(wordOf));
  const isAll = words.size === 0 || ['DEFAULT', ...allWords].some((word) => words.has(word));
  const texts = Object.entries(sections)
    .filter(([name]) => isAll || words.has(name.toUpperCase()))
    .map(([name, fields]) => {
      const lines = Object.entries(fields).map(([field, value]) => `${field}:${value}\r\n`);
      return `# ${name}\r\n${lines.join('')}`;
    });
  return new ReplyText(texts.join('\r\n'));
}

/**
 * Builds the Keyspace section: for each non-empty database, the number of keys, the number with an
 * expiry, and their average TTL.
 */
async function countKeys({ keyspace, caller }: DatabaseContext): Promise<Section> {
  const counts = new Map<number, { keys: number; expires: number; restMs: number }>();
  const nowMs = hostTime.wallMs;
  for await (const [name, { endMs }] of keyspace.all(caller)) {
    const database = databaseOf(name);
    const count = counts.get(database) ?? { keys: 0, expires: 0, restMs: 0 };
    counts.set(database, count);
    count.keys++;
    if (endMs === Number.POSITIVE_INFINITY) continue;
    count.expires++;
    count.restMs += Math.max(0, Number(endMs) - nowMs);
  }
  const inOrder = [...counts].sort(([a], [b]) => a - b);
  return Object.fromEntries(
    inOrder.map(([database, { keys, expires, restMs }]) => {
      const meanMs = expires === 0 ? 0 : Math.round(restMs / expires);
      return [`db${database}`, `keys=${keys},expires=${expires},avg_ttl=${meanMs}`];
    }),
  );
}

const withoutKeys = onConnection(-1, (request, client) => textOf(sectionsOf(client), request));

const withKeys = onDatabase(-1, async (request, context) =>
  textOf({ ...sectionsOf(context.client), Keyspace: await countKeys(context) }, request),
);

/**
 * `INFO` counts keys only if the Keyspace section is requested explicitly, because counting is slow
 * and clients send `INFO` when they connect.
 */
export const info: CommandFamily = {
  kind: 'family',
  arity: -1,
  find: ([, ...wanted]) =>
    wanted.some((word) => ['KEYSPACE', ...allWords].includes(wordOf(word)))
      ? withKeys
      : withoutKeys,
};
