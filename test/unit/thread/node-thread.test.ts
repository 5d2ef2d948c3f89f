/** The control methods of a thread, called within this thread. */
import fs from 'node:fs';
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import test from 'ava';
import Database from 'better-sqlite3';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { createHashSeed } from '../../../lib/core/base/hash.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { initialMembership } from '../../../lib/core/ring/membership.ts';
import { encodeMembershipState } from '../../../lib/core/ring/membership-codec.ts';
import { createMembers, createRing } from '../../../lib/core/ring/ring.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { ioThreads } from '../../../workers/system/io-threads.ts';
import { NodeThread } from '../../../workers/thread/node-thread.ts';
import { PROGRESS } from '../../../workers/transport/thread-messages.ts';
import {
  bootId,
  bytesOf,
  clusterId,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

function openThread(storePath: string) {
  const config = resolveConfig({ nodes: 1 }, { coreCount: 1, randomSeed: 1 });
  const { nodes, partitions: partitionCount } = config;
  const hashSeed = createHashSeed(config.seed);
  const ring = createRing({
    members: createMembers(nodes),
    partitionCount,
    replicationFactor: 1,
    hashSeed,
  });
  const [control, notices] = [new MessageChannel(), new MessageChannel()];
  const thread = new NodeThread({
    config,
    clusterId,
    bootId,
    threadIndex: 0,
    threadOf: [0],
    nodeCount: 1,
    randomSeed: 1,
    networkCommands: [],
    zones: new Map(),
    controlPort: control.port2,
    noticePort: notices.port2,
  });
  const address = nodeAddress(0);
  const files = { storePath, markPath: `${storePath}.mark` };
  const start = (ioThreadLimit = 2) =>
    thread.startNode({
      node: { address, id: 'a', ...files, durability: 'full', writesDirectly: false, note: null },
      membership: encodeMembershipState(initialMembership(ring).state),
      peers: 'some',
      arePaused: false,
      life: 1,
      down: [],
      memory: null,
      isSuspect: false,
      isBehind: false,
      isFounding: false,
      mayBlock: true,
      ioThreadLimit,
    });
  return { thread, notices: notices.port1, start };
}

test("a thread applies the host's limit of I/O threads when it starts a node", async (t) => {
  const spy = mock.method(ioThreads, 'raiseLimit');
  const { thread, start } = openThread(`${temporaryFolder(t)}/a.db`);
  await start(7);
  await thread.stop();
  t.true(spy.mock.calls.some((call) => call.arguments[0] === 7));
});

/** Together as many records as a buffer holds, or nearly so. */
const ROW_COUNT = 13;
const ROW_RECORDS = 20_000;

test('a thread reports progress while it opens a store and while it closes one [slow]', async (t) => {
  const storePath = `${temporaryFolder(t)}/a.db`;
  // Reading this many records takes longer than the interval between progress reports.
  const left = openNodeStore(storeOptions(storePath, { limits: defaultLimits }));
  for (let index = 0; index < ROW_COUNT * ROW_RECORDS; index++) {
    left.put(partitionId(index % 64), keyOf(`k${index}`), bytesOf('v'));
    if (index % ROW_RECORDS === 0) left.commit();
  }
  left.commit();
  left.discard();

  const { thread, notices, start } = openThread(storePath);
  const isTold = () => {
    const messages: unknown[] = [];
    for (let next = receiveMessageOnPort(notices); next !== undefined; ) {
      messages.push(next.message);
      next = receiveMessageOnPort(notices);
    }
    return messages.includes(PROGRESS);
  };
  await start();
  const told = [isTold(), isTold()];
  await thread.stop();
  told.push(isTold());
  // It closes its ports.
  await setImmediate();
  t.deepEqual(
    told,
    [true, false, true],
    'progress is reported when the journal is replayed and when it is flushed',
  );
});

test('a node salvages its store if it hits a corrupt page while loading its metadata', async (t) => {
  const storePath = `${temporaryFolder(t)}/a.db`;
  const left = openNodeStore(storeOptions(storePath));
  for (let index = 0; index < 32 * 20; index++) {
    const key = keyOf(`note ${100 + index} ${'x'.repeat(100)}`);
    left.notes.put(partitionId(Math.floor(index / 20)), key, bytesOf('v'));
  }
  left.close();
  // Free pages may hold older copies of the row that the test looks for.
  new Database(storePath).exec('VACUUM').close();
  const bytes = fs.readFileSync(storePath);
  const page = Math.floor(bytes.indexOf('note 400') / PAGE_SIZE) * PAGE_SIZE;
  fs.writeFileSync(storePath, bytes.fill(0xff, page, page + 100));
  const { thread, start } = openThread(storePath);
  const statuses = [(await start()).open.status, (await start()).open.status];
  // The node's first turn.
  await setImmediate();
  statuses.push((await start()).open.status);
  await thread.stop();
  // It closes its ports.
  await setImmediate();
  t.deepEqual(
    statuses,
    ['salvaged', 'salvaged', 'recovered'],
    'the loss is reported until the node has recorded it',
  );
});
