/**
 * Enforces the project's conventions for layers, forbidden APIs, comments and dependencies. Each
 * test first proves on a bad sample that its rule can fail.
 */
import test from 'ava';
import { isThere, readText } from './helpers/project/project-files.ts';
import { layersOutOfOrder } from './helpers/project/tidy-layers.ts';
import {
  checkAny,
  checkCauses,
  checkCircles,
  checkComments,
  checkDirectoryCircles,
  checkEnums,
  checkFileBlock,
  checkForbidden,
  checkGuests,
  checkLock,
  checkMachines,
  checkPackage,
  checkPathsInComments,
  checkPublicDocstrings,
  checkRanks,
  checkReferences,
  checkRenames,
  checkSeeds,
  checkTime,
  checkWaits,
  type Package,
} from './helpers/project/tidy-rules.ts';
import {
  parseSource,
  readSources,
  readTexts,
  type SourceFile,
} from './helpers/project/tidy-sources.ts';

const sources = readSources();

/** The source files of the entry points that package.json exports. */
const publicEntries = Object.values((JSON.parse(readText('package.json')) as Package).exports)
  .filter((entry) => typeof entry !== 'string')
  .map(({ types }) => types.replace(/^\.\/dist\/(.*)\.d\.ts$/, '$1.ts'))
  .map((name) => sources.find(({ path }) => path === name)!);

/** A rule that checks single files, with samples that it must reject. */
interface FileRule {
  readonly title: string;
  readonly check: (file: SourceFile) => string[];
  /** The path and source text of each bad sample. */
  readonly bad: readonly (readonly [path: string, text: string])[];
}

const fileRules: readonly FileRule[] = [
  {
    title: 'a file imports only from its own layer or lower layers',
    check: checkRanks,
    bad: [
      ['lib/core/errors.ts', "import { Client } from '../client/client.ts';"],
      ['lib/maps/api/internal.ts', "import { Bucket } from '../../buckets/bucket.ts';"],
      ['actors/node.ts', "import { Network } from '../lib/core/network/network.ts';"],
      ['actors/node.ts', "import type { LinkSettings } from '../lib/core/network/rules.ts';"],
      ['actors/node.ts', "export { Bucket } from '../lib/buckets/bucket.ts';"],
      [
        'lib/simulator/model-host/sim.ts',
        "const load = () => import('../../workers/host/thread-host.ts');",
      ],
      [
        'workers/host/host.ts',
        "type Sim = import('../../lib/simulator/model-host/world/world.ts').World;",
      ],
      ['lib/index.ts', "export { simulate } from './simulator.ts';"],
      ['lib/adapters/keyv.ts', "import { openHost } from '../../workers/internal.ts';"],
      ['lib/simulator.ts', "import { openHost } from '../workers/host/open-host.ts';"],
      ['lib/terminal/output.ts', "import { serve } from '../emulators/serve.ts';"],
      ['lib/emulators/serve.ts', "import { Output } from '../terminal/output.ts';"],
      ['lib/benchmarking/run/session.ts', "import { backlogsOf } from '../verdicts/backlog.ts';"],
      ['lib/new.ts', 'export {};'],
    ],
  },
  {
    title:
      'deterministic layers use no Node.js, packages, clocks or randomness, and actors never await',
    check: checkForbidden,
    bad: [
      ['lib/core/base/prng.ts', "import { randomInt } from 'node:crypto';"],
      ['lib/cluster/cluster.ts', "import { Piscina } from 'piscina';"],
      ['lib/client/client.ts', 'const nowMs = performance.now();'],
      ['lib/simulator/model-host/sim.ts', 'const now = new Date();'],
      ['lib/core/network/network.ts', 'const draw = Math.random();'],
      ['lib/core/network/latency.ts', 'const delay = -Math.log(draw);'],
      ['lib/core/base/bytes.ts', 'const bytes = Buffer.alloc(1);'],
      ['actors/node.ts', 'const year = Date.UTC(2026);'],
      ['actors/node.ts', 'let reply: Promise<void>;'],
      ['actors/node.ts', 'async function receive() {}'],
      ['actors/node.ts', 'await null;'],
      ['actors/node.ts', 'setTimeout(receive, 1);'],
      ['actors/node.ts', 'const options = { process };'],
      ['actors/node.ts', 'const seen = new WeakRef(node);'],
    ],
  },
  {
    title: 'servers, the web UI, commands and adapters use only the entry points of the library',
    check: checkGuests,
    bad: [
      ['lib/emulators/dynamo/service.ts', "import { findItem } from '../../../api/map/item.ts';"],
      [
        'lib/local-cluster/web-ui/server.ts',
        "import type { World } from '../../sim/world/world.ts';",
      ],
      ['lib/cli/inspect.ts', "import { quote } from '../../workers/storage/store/store-file.ts';"],
      ['lib/adapters/keyv.ts', "export { Bucket } from '../../api/bucket/bucket.ts';"],
    ],
  },
  {
    title: 'every rename is retried on Windows',
    check: checkRenames,
    bad: [
      ['workers/storage/store/a.ts', 'fs.renameSync(from, to);'],
      ['workers/storage/store/a.ts', 'await fs.promises.rename(from, to);'],
      ['lib/cli/a.ts', "import { rename, rm } from 'node:fs/promises';"],
    ],
  },
  {
    title: 'an error that replaces a caught one keeps it as its cause',
    check: checkCauses,
    bad: [
      ['lib/maps/api/a.ts', "try { f(); } catch { throw new Error('failed'); }"],
      ['workers/a.ts', 'try { f(); } catch (cause) { throw new RingletError(a, b, { advice }); }'],
    ],
  },
  {
    title: 'the type any is not used',
    check: checkAny,
    bad: [['lib/core/errors.ts', 'export let error: any;']],
  },
  {
    title: 'enums are not used',
    check: checkEnums,
    bad: [['lib/core/errors.ts', 'export enum Code { A }']],
  },
  {
    title: 'no test waits without a timeout',
    check: checkWaits,
    bad: [
      ['test/threads/a.test.ts', 'while (!(await isDone()));'],
      ['test/cli/a.test.ts', 'for (;;) if (await isDone()) break;'],
    ],
  },
  {
    title: 'randomized tests use a fixed seed',
    check: checkSeeds,
    bad: [
      ['test/sim/a.test.ts', 'const firstSeed = Date.now() % 1e9;'],
      ['test/unit/a.test.ts', 'open({ seed: Math.random() });'],
      ['test/property/a.test.ts', "import fc from 'fast-check';"],
    ],
  },
  {
    title: 'comments suppress no type errors, and every to-do has an owner',
    check: checkComments,
    bad: [
      ['lib/core/errors.ts', '// FIXME: later'],
      ['lib/core/errors.ts', 'const a = 1; // TODO: later'],
      ['lib/core/errors.ts', '/* @ts-ignore */ const a: string = 1;'],
      ['lib/core/errors.ts', 'function f() {\n  // @ts-expect-error\n}'],
    ],
  },
  {
    title: 'the files that comments mention exist',
    check: (file) => checkPathsInComments(file, isThere),
    bad: [['lib/core/errors.ts', '/** See `lib/no-such-file.ts`. */']],
  },
  {
    title: 'every file starts with a header comment',
    check: checkFileBlock,
    bad: [['lib/core/errors.ts', "import { a } from './a.ts';\n/** What it is. */"]],
  },
];

for (const { title, check, bad } of fileRules) {
  test(title, (t) => {
    for (const [path, text] of bad) t.not(check(parseSource(path, text)).length, 0, text);
    t.deepEqual(sources.flatMap(check), []);
  });
}

test('there are no import cycles', (t) => {
  const files = [
    parseSource('lib/a.ts', "import './b.ts';"),
    parseSource('lib/b.ts', "import './c.ts';\nimport './d.ts';"),
    parseSource('lib/c.ts', "import type { B } from './b.ts';"),
    parseSource('lib/d.ts', "import './c.ts';"),
  ];
  t.deepEqual(checkCircles(files), ['lib/b.ts > lib/c.ts > lib/b.ts']);
  t.deepEqual(checkCircles(sources), []);
});

test('no two sibling directories import each other, at any depth', (t) => {
  const files = [
    parseSource('lib/a/low.ts', 'export {};'),
    parseSource('lib/a/high.ts', "import './low.ts';\nimport '../b/middle.ts';"),
    parseSource('lib/b/middle.ts', "import '../a/low.ts';"),
  ];
  t.deepEqual(checkDirectoryCircles(files), ['lib/a > lib/b > lib/a']);
  const nested = [
    parseSource('workers/a/x/one.ts', "import '../y/deep/two.ts';\nimport '../common.ts';"),
    parseSource('workers/a/y/three.ts', "import '../x/one.ts';"),
  ];
  t.deepEqual(checkDirectoryCircles(nested), ['workers/a/x > workers/a/y > workers/a/x']);
  t.deepEqual(checkDirectoryCircles(sources), []);
});

test('every file is used', (t) => {
  const unused = parseSource('lib/unused.ts', "import './index.ts';");
  t.deepEqual(checkReferences([unused]), ['lib/unused.ts: is not used']);
  t.deepEqual(checkReferences(sources), []);
});

test('the code that an application loads is unaffected by its fake timers', (t) => {
  const loaded = parseSource(
    'workers/transport/loaded.ts',
    "import { setTimeout } from '../system/host-time.ts';\nimport 'node:timers';\nsetTimeout(Date.now, 1);\nperformance.now();",
  );
  const entry = parseSource(
    'lib/index.ts',
    "const load = () => import('../workers/transport/loaded.ts');",
  );
  const source = 'lib/core/base/time.ts, workers/system/host-time.ts';
  t.deepEqual(checkTime([loaded], [entry]), [
    `workers/transport/loaded.ts:3: Date.now must come from ${source}`,
    `workers/transport/loaded.ts:4: performance must come from ${source}`,
    `workers/transport/loaded.ts:2: node:timers must come from ${source}`,
  ]);
  t.deepEqual(checkTime(sources, publicEntries), []);
});

test('every export of a public entry point has a docstring', (t) => {
  const entry = parseSource('lib/index.ts', "export { type A, b as c } from './a.ts';");
  const declared = parseSource('lib/a.ts', 'export interface A {}\n/** B. */\nexport const b = 1;');
  t.deepEqual(checkPublicDocstrings(entry, [declared]), [
    'lib/index.ts:1: A has no docstring in lib/a.ts',
  ]);
  for (const own of publicEntries) t.deepEqual(checkPublicDocstrings(own, sources), []);
});

test('no file mentions a machine-specific path or a registry host', (t) => {
  const folder = ['', 'home', 'someone', 'ringlet'].join('/');
  const host = ['https://registry', 'npmjs.org'].join('.');
  for (const text of [folder, `in ${folder}`, host, host.replace('https://', '')]) {
    t.is(checkMachines({ path: 'README.md', text }).length, 1, text);
  }
  t.deepEqual(readTexts().flatMap(checkMachines), []);
});

test('dependencies are few, pinned and in use', (t) => {
  const names = Array.from({ length: 8 }, (_, index) => `package-${index}`);
  const bad = {
    dependencies: Object.fromEntries(names.map((name) => [name, '1.0.0'])),
    devDependencies: { ava: '^8.0.1' },
  };
  t.deepEqual(checkPackage(bad, []), [
    'ava: ^8.0.1 is not one exact version',
    ...names.map((name) => `${name}: is a runtime dependency and not imported`),
    '8 runtime dependencies',
  ]);
  t.deepEqual(checkPackage(JSON.parse(readText('package.json')) as Package, sources), []);
});

test('the lockfiles contain no download URLs', (t) => {
  const lock = { packages: { 'node_modules/ava': { resolved: 'https://example.org/ava.tgz' } } };
  t.is(checkLock(lock).length, 1);
  for (const file of ['package-lock.json', 'bench/ycsb/clients/package-lock.json']) {
    t.deepEqual(checkLock(JSON.parse(readText(file))), [], file);
  }
});

test('the ranks of the layers follow the source layout in ARCHITECTURE.md', (t) => {
  const rows = readText('ARCHITECTURE.md').matchAll(/^\|[\w ]+\| `([^`]+)` \|/gm);
  const paths = [...rows].map((row) => row[1]!);
  t.notDeepEqual(layersOutOfOrder(paths.toReversed()), []);
  t.deepEqual(layersOutOfOrder(paths), []);
});
