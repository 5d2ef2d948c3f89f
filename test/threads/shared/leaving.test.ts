/** A process, a request or a failed start gives back what it has taken of a shared folder. */
import fs from 'node:fs';
import { Server } from 'node:net';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { queryObjects } from 'node:v8';
import type { ExecutionContext } from 'ava';
import { MalformedError } from '../../../lib/core/base/bytes.ts';
import { encodeError } from '../../../lib/core/error-serialization.ts';
import { Cluster } from '../../../lib/index.ts';
import {
  type HeldDirectory,
  lockDirectory,
  registerOpen,
} from '../../../workers/directory/directory-lock.ts';
import { SOCKET_FILE } from '../../../workers/directory/socket-path.ts';
import { CallValidator } from '../../../workers/shared/call-validator.ts';
import { ProcessClient } from '../../../workers/shared/process-client.ts';
import { ProcessServer } from '../../../workers/shared/process-server.ts';
import { Wire } from '../../../workers/shared/wire.ts';
import { openThreads } from '../../helpers/cluster/cluster-threads.ts';
import { askUntil, WAIT_MS_MAX, within } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const CALL_COUNT_MAX = 1024 * 1024;

/** The parts of a process with the nodes, within reach. */
async function serve(t: ExecutionContext) {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const { host } = await openThreads(t, { dataDir, nodes: 3, threads: 1 });
  const server = await ProcessServer.listen(() => [dataDir]);
  t.teardown(() => {
    server.hide();
    server.close();
  });
  server.start(host);
  return { dataDir, host, server };
}

test('calls of another process count until they have ended, in whatever way', (t) => {
  const gate = new CallValidator(16);
  const call = (id: number) => gate.check({ type: 'call', id, method: 'endWatch', request: 1 });
  for (let id = 0; id < CALL_COUNT_MAX; id++) call(id);
  gate.onSent({ type: 'answer', id: 0, value: null });
  t.notThrows(() => call(0));
  gate.onSent({ type: 'failure', id: 1, error: encodeError(new Error('no')) });
  t.notThrows(() => call(1));
  // Calls in the other direction make no room.
  gate.onSent({ type: 'call', id: 2, method: 'decide', request: null });
  gate.onSent({ type: 'abandon', id: 2 });
  t.throws(() => call(2), { instanceOf: MalformedError, message: /Too many/ });
});

test('a call to another process is forgotten when it has ended, in whatever way', (t) => {
  const gate = new CallValidator(16);
  const ends = [
    () => gate.check({ type: 'answer', id: 1, value: [] }),
    () => gate.check({ type: 'failure', id: 1, error: encodeError(new Error('no')) }),
    () => gate.onSent({ type: 'abandon', id: 1 }),
  ];
  // Only an answer that is owed is looked at.
  const answerNonsense = () => gate.check({ type: 'answer', id: 1, value: 'nonsense' });
  for (const end of ends) {
    gate.onSent({ type: 'call', id: 1, method: 'decide', request: null });
    t.throws(answerNonsense);
    end();
    t.notThrows(answerNonsense);
  }
});

test('processes that have gone leave nothing behind, and no close waits for them', async (t) => {
  const { dataDir, host, server } = await serve(t);
  const countWires = () => queryObjects(Wire, { format: 'count' });
  const wireCount = countWires();
  const ends = [
    (client: ProcessClient) => client.close(),
    (client: ProcessClient) => client.items.postMessage('nonsense'),
  ];
  for (let round = 0; round < 10; round++) {
    const client = (await ProcessClient.join(dataDir, WAIT_MS_MAX))!;
    ends[round % ends.length]!(client);
    await askUntil(() => host.clients.remoteCount === 0);
  }
  await askUntil(countWires, (count) => count < wireCount + 5);
  // No timer runs out before the next round of the event loop, however busy the machine is.
  const closed = server.drain(WAIT_MS_MAX).then(() => 'closed');
  t.is(await Promise.race([closed, setImmediate('waiting')]), 'closed');
});

test('a process goes when it is asked to, however its requests have ended', async (t) => {
  const { dataDir, server } = await serve(t);
  const options = { ...sharedOptions, dataDir, host: false, requestTimeoutMs: WAIT_MS_MAX };
  const cluster = await Cluster.open({ ...options, controlTimeoutMs: 10 * WAIT_MS_MAX });
  const items = cluster.map<number>('items');
  const readMany = () => Promise.allSettled(['a', 'b', 'c'].map((key) => items.get(key)));
  await items.set('a', 1);
  await readMany();
  const refuse = () => {
    throw new Error('mine');
  };
  await t.throwsAsync(items.update('a', refuse));
  const aborter = new AbortController();
  const aborted = items.get('a', { signal: aborter.signal });
  aborter.abort();
  await t.throwsAsync(aborted);
  for (const node of ['a', 'b']) await cluster.node(node).kill();
  t.like(await readMany(), Array(3).fill({ status: 'rejected' }));
  await server.drain(WAIT_MS_MAX);
  await askUntil(() => server.clientCount === 0);
  // It has asked to join again by now, and gets no answer while the nodes are being closed.
  await t.throwsAsync(items.get('a', { timeoutMs: 100 }), { code: 'RINGLET_UNAVAILABLE' });
  await within(cluster.close(), () => 'a close that waits');
});

test('a start that fails gives the folder back once, and leaves the next owner alone', async (t) => {
  const dataDir = fs.realpathSync(temporaryFolder(t));
  const options = { ...sharedOptions, dataDir, nodes: 1, threads: 0 };
  await (await Cluster.open(options)).close();
  fs.rmSync(path.join(dataDir, 'a.db'));
  // The server is closed last, and the next owner comes right then.
  const { close } = Server.prototype;
  t.teardown(() => Object.assign(Server.prototype, { close }));
  const locks: HeldDirectory[] = [];
  const socket = path.join(dataDir, 'marks', SOCKET_FILE);
  Server.prototype.close = function (this: Server) {
    Object.assign(Server.prototype, { close });
    locks.push(lockDirectory(dataDir));
    fs.writeFileSync(socket, '');
    return this.close();
  };
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_STORE_ROLLED_BACK' });
  t.true(fs.existsSync(socket));
  t.is(registerOpen(dataDir), null);
  locks[0]!.close();
});
