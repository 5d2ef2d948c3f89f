/**
 * Tests options and environments that prevent a cluster from opening. See
 * `test/helpers/cluster/bad-input.ts`.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { Cluster, type ErrorCode } from '../../../lib/index.ts';
import { checkSqliteVersion } from '../../../workers/storage/store/store-file.ts';
import { assertUnbundled, explainMissingFile } from '../../../workers/thread/assert-unbundled.ts';
import { refused, wrong } from '../../helpers/cluster/bad-input.ts';

function badCluster(title: string, code: ErrorCode, message: RegExp, options: unknown): void {
  test(`${code}: Cluster.open rejects ${title}`, async (t) => {
    const act = () => Cluster.open(wrong(options));
    await refused(t, { code, message, act });
  });
}

for (const [title, id] of Object.entries({
  empty: '',
  '64 letters': 'x'.repeat(64),
  '300 letters': 'x'.repeat(300),
  'upper case': 'A',
  'not ASCII': 'ä',
  'a parent directory path': '../..',
  'a path traversal': '../a',
  'a NUL byte': 'a\0',
  'a line feed at the end': 'a\n',
  'a number': 5,
  none: undefined,
})) {
  badCluster(
    `an invalid node ID (${title})`,
    'RINGLET_NODE_ID',
    /Invalid node ID: got .*, expected 1 to 63 lowercase/,
    {
      nodes: [{ id }, { id: 'b' }],
    },
  );
}
badCluster('duplicate node IDs', 'RINGLET_NODE_ID', /"a" appears twice/, {
  nodes: [{ id: 'a' }, { id: 'b' }, { id: 'a' }],
});
for (const partitions of [0, 4, 100, 2 ** 17, -8, 8.5, Number.NaN, '256', null]) {
  const shown = typeof partitions === 'string' ? `"${partitions}"` : `${partitions}`;
  badCluster(
    `a partition count of ${partitions} (${typeof partitions})`,
    'RINGLET_RING_SIZE',
    new RegExp(`partitions: got ${shown}, expected a power of two from 8 to 65536`),
    { partitions },
  );
}
badCluster('N of 0', 'RINGLET_OPTION_N', /n: got 0/, { replication: { n: 0 } });
badCluster('W greater than N', 'RINGLET_QUORUM_IMPOSSIBLE', /w=4 is greater than .* n=3/, {
  replication: { w: 4 },
});
badCluster('a request timeout of 0', 'RINGLET_OPTION_DEADLINE', /requestTimeoutMs: got 0/, {
  requestTimeoutMs: 0,
});
badCluster('a misspelled option', 'RINGLET_OPTION_UNKNOWN', /Did you mean `durability`/, {
  durabilty: 'normal',
});
badCluster('a misspelled limit', 'RINGLET_OPTION_UNKNOWN', /Did you mean `keyBytesMax`/, {
  limits: { keyByteMax: 1 },
});
badCluster(
  'too little memory for a thread',
  'RINGLET_OPTION_INVALID',
  /threadHeapBytesMax: got 1/,
  {
    limits: { threadHeapBytesMax: 1 },
  },
);
badCluster('null as its options', 'RINGLET_OPTION_INVALID', /options: got null/, null);
badCluster('a node count of 0', 'RINGLET_OPTION_INVALID', /nodes: got 0/, { nodes: 0 });
badCluster('a dataDir that is not a string', 'RINGLET_OPTION_INVALID', /dataDir: got 5/, {
  dataDir: 5,
});

for (const [title, dataDir] of Object.entries({
  empty: '',
  'a NUL byte': 'a\0b',
  'a space at the end': '/tmp/ringlet-test ',
  'a URI': 'file:data?vfs=unix-none',
  'the SQLite name :memory:': ':memory:',
  'an unexpanded tilde': '~/data',
})) {
  const quoted = JSON.stringify(dataDir).replace(/[\\?.]/g, '\\$&');
  badCluster(`an invalid dataDir (${title})`, 'RINGLET_DATADIR_NAME', new RegExp(quoted), {
    dataDir,
  });
}

test.serial('RINGLET_DATADIR_NAME: Cluster.open fails if SQLITE_USE_URI is set', async (t) => {
  process.env.SQLITE_USE_URI = '1';
  try {
    const act = () => Cluster.open({ nodes: 1 });
    await refused(t, { code: 'RINGLET_DATADIR_NAME', message: /SQLITE_USE_URI=1/, act });
  } finally {
    delete process.env.SQLITE_USE_URI;
  }
});

test('RINGLET_SQLITE_VERSION: a SQLite version with a known data loss bug is rejected', (t) => {
  return refused(t, {
    code: 'RINGLET_SQLITE_VERSION',
    message: /SQLite 3\.51\.2 .* requires 3\.51\.3 or later/,
    act: () => checkSqliteVersion('3.51.2'),
  });
});

test('RINGLET_BUNDLED: a worker entry file that a bundler has lost is reported with advice', (t) => {
  const missing = (file: string) =>
    Object.assign(new Error(`Cannot find module '${file}'\nRequire stack:`), {
      code: 'MODULE_NOT_FOUND',
    });
  const error = explainMissingFile(
    missing('/ROOT/node_modules/ringlet/dist/workers/thread/thread-entry.js'),
  );
  t.is(error?.code, 'RINGLET_BUNDLED');
  t.regex(error?.message ?? '', /serverExternalPackages: \['ringlet'\]/);
  const address = '"/_next/static/media/thread-entry.ecd2f8ce.js" from "data:text/javascript,"';
  const unresolved = Object.assign(new Error(`Failed to resolve module specifier ${address}`), {
    code: 'ERR_UNSUPPORTED_RESOLVE_REQUEST',
  });
  t.is(explainMissingFile(unresolved)?.code, 'RINGLET_BUNDLED');
  for (const other of [missing('/srv/app.js'), new Error('thread-entry'), null]) {
    t.is(explainMissingFile(other), null);
  }
});

test('RINGLET_BUNDLED: running from a single-file bundle is rejected', async (t) => {
  assertUnbundled();
  for (const url of ['file:///srv/program.mjs', null]) {
    await refused(t, {
      code: 'RINGLET_BUNDLED',
      message: /Ringlet was included in a bundle/,
      act: () => assertUnbundled(url),
    });
  }
});

test('RINGLET_FILES_MISSING: an installation without its worker files is rejected', async (t) => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-copied-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true }));
  const copy = path.join(folder, 'node_modules/ringlet');
  const moduleUrl = pathToFileURL(path.join(copy, 'dist/workers/thread/any.js')).href;
  const act = () => assertUnbundled(moduleUrl);
  await refused(t, { code: 'RINGLET_BUNDLED', message: /Ringlet was included in a bundle/, act });
  fs.mkdirSync(copy, { recursive: true });
  fs.writeFileSync(path.join(copy, 'package.json'), '{}');
  const message = /Copy the whole `node_modules\/ringlet` directory/;
  await refused(t, { code: 'RINGLET_FILES_MISSING', message, act });
});
