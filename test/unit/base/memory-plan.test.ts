/** The division of the memory budget, its default, its minimum, and the size on the command line. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import '../../helpers/runner/same-cases.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { defaultMemoryPlan } from '../../../lib/core/config/memory-plan.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { parseSize } from '../../../lib/terminal/memory-option.ts';

const MIB = 2 ** 20;
const resolve = (options: ClusterOptions, containerBytes = 0) =>
  resolveConfig(options, { coreCount: 16, randomSeed: 1, containerBytes });
const anyNodeCount = fc.integer({ min: 1, max: 1024 });

test('without a container limit, or with a large one, the limits have their full defaults', (t) => {
  for (const containerBytes of [0, 2 ** 64, 4096 * MIB]) {
    t.like(resolve({}, containerBytes), { limits: defaultLimits, memory: defaultMemoryPlan });
  }
  t.is(resolve({ nodes: 100 }).memory.budgetBytes, defaultMemoryPlan.budgetBytes);
});

test('the default follows the container, and the option overrides it', (t) => {
  const { memory, limits } = resolve({}, 500 * MIB);
  t.like(memory, { budgetBytes: 300 * MIB, source: 'container' });
  for (const name of [
    'sharedBytesMax',
    'clientHeldBytesMax',
    'clientHeldCountMax',
    'mailboxBytesMax',
    'threadHeapBytesMax',
  ] as const) {
    t.true(limits[name] < defaultLimits[name], name);
  }
  const large = resolve({ limits: { memoryBytesMax: 4096 * MIB } }, 500 * MIB).limits;
  t.true(large.bufferBytesMax > defaultLimits.bufferBytesMax);
  t.true(large.sharedBytesMax > defaultLimits.sharedBytesMax);
});

test('the shares add up to a default budget that was raised to the minimum', (t) => {
  const { budgetBytes, source: _, ...shares } = resolve({}, 64 * MIB).memory;
  t.is(budgetBytes, 120 * MIB);
  t.is(
    Object.values(shares).reduce((sum, bytes) => sum + bytes),
    budgetBytes,
  );
});

test('limits that are set keep their values, and enlarge a default budget', (t) => {
  const given = { bufferBytesMax: 100 * MIB, sharedBytesMax: 500 * MIB, watchBytesMax: 900 * MIB };
  const { memory, limits } = resolve({ limits: given }, 256 * MIB);
  t.like(limits, given);
  t.true(memory.writeBufferBytes >= 5 * 2 * given.bufferBytesMax);
  t.true(memory.budgetBytes > memory.writeBufferBytes + given.sharedBytesMax);
});

test('a budget does not limit the heaps that hold the data of in-memory nodes', (t) => {
  const { limits } = resolve({ durability: 'memory', limits: { memoryBytesMax: 128 * MIB } });
  t.is(limits.threadHeapBytesMax, defaultLimits.threadHeapBytesMax);
});

testProp(
  'a default budget accepts any cluster, and the resulting limits are valid options',
  [anyNodeCount, fc.integer({ min: 1, max: 2 ** 30 }), fc.integer({ min: 1, max: 4096 })],
  (t, nodes, valueBytesMax, containerMib) => {
    const { limits } = resolve({ nodes, limits: { valueBytesMax } }, containerMib * MIB);
    t.deepEqual(resolve({ nodes, limits }).limits, limits);
  },
);

testProp(
  'an error names the exact minimum, and the shares of any larger budget fit into it',
  [anyNodeCount, fc.integer({ min: 1, max: 64 * MIB }), fc.nat()],
  (t, nodes, valueBytesMax, extraBytes) => {
    const plan = (memoryBytesMax: number) =>
      resolve({ nodes, limits: { valueBytesMax, memoryBytesMax } }).memory;
    const { message } = t.throws(() => plan(1), { code: 'RINGLET_OPTION_INVALID' });
    const minimum = Number(/minimum is (\d+) bytes/.exec(message)![1]);
    t.throws(() => plan(minimum - 1));
    for (const { budgetBytes, source: _, ...parts } of [
      plan(minimum),
      plan(minimum + extraBytes),
    ]) {
      const shares = Object.values(parts);
      t.true(shares.every((bytes) => Number.isInteger(bytes) && bytes > 0));
      t.true(shares.reduce((sum, bytes) => sum + bytes) <= budgetBytes);
    }
  },
);

test('a budget must hold the read cache that is set', (t) => {
  t.throws(() => resolve({ limits: { memoryBytesMax: 128 * MIB, sharedBytesMax: 128 * MIB } }), {
    message: /\(224 MiB\) for a read cache/,
  });
});

test('a budget that is not a number of bytes is rejected with an example', (t) => {
  for (const value of ['256MiB', 0, 0.5, Number.POSITIVE_INFINITY]) {
    t.throws(() => resolve({ limits: { memoryBytesMax: value as number } }), {
      code: 'RINGLET_OPTION_INVALID',
      message: /number of bytes, such as 256 \* 1024 \* 1024/,
    });
  }
});

test('a size has a binary unit in any common spelling', (t) => {
  for (const text of ['512m', '512MB', '512Mi', '512 MiB', '0.5GiB', '524288k', '536870912']) {
    t.is(parseSize(text), 512 * MIB, text);
  }
  for (const text of ['', '0', '-1m', 'MiB', '50%', '1e9', '5ib', '99999999t']) {
    t.throws(() => parseSize(text), { message: /Expected a size/ }, text);
  }
});

testProp(
  'any text is parsed as a positive size or rejected',
  [fc.string({ unit: fc.constantFrom(...'0159. -kMGiB'), maxLength: 6 })],
  (t, text) => {
    try {
      t.true(Number.isSafeInteger(parseSize(text)) && parseSize(text) > 0);
    } catch (error) {
      t.like(error, { code: 'commander.invalidArgument' });
    }
  },
);
