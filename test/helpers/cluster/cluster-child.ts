/**
 * Scenarios that run in a child process. All except `left` and `killed` must exit on their own,
 * which proves that no handle was left open.
 */
import { isRingletError } from '../../../lib/core/errors.ts';
import { Cluster, type ClusterOptions, connect, string } from '../../../lib/index.ts';
import { keysOf, openThreads } from './cluster-threads.ts';

const scenarios: Record<string, (...parameters: string[]) => Promise<void>> = {
  async life() {
    const cluster = await Cluster.open({ nodes: 5, threads: 2, requestTimeoutMs: 30_000 });
    const client = await connect(await cluster.client());
    await cluster.client();
    const ends: (() => Promise<void>)[] = [];
    for (const { bucket } of [
      { bucket: cluster.bucket('b', { codec: string }) },
      { bucket: client.bucket('b', { codec: string }) },
    ]) {
      await Promise.all(keysOf('k', 20).map((key) => bucket.put(key, key)));
      await Promise.all(keysOf('k', 20).map((key) => bucket.get(key)));
      ends.push(() => bucket.put('late', 'v').then(() => {}));
    }
    await cluster.node('a').kill();
    await cluster.node('a').restart();
    const map = cluster.map('m');
    await map.set('k', 0);
    ends.push(() => map.set('late', 1).then(() => {}));
    await cluster.network.setDefault({ latencyMs: 10_000 });
    const underWay = Promise.allSettled(ends.map((end) => end()));
    await cluster.close();
    await underWay;
    console.log(process.getActiveResourcesInfo().includes('Timeout') ? 'waits' : 'done');
  },

  async forgotten() {
    const cluster = await Cluster.open({ nodes: 2, threads: 2 });
    await cluster.bucket('b', { codec: string }).put('k', 'v');
    // A pending watch counts as use of the cluster, so it must delay the warning about a forgotten
    // cluster.
    const changes = cluster.map('m').watch();
    let isWaiting = true;
    void changes.next().then(() => {
      isWaiting = false;
    });
    setTimeout(() => changes.return(), 2500).unref();
    process.once('warning', () => {
      console.log(isWaiting ? 'too soon' : 'in time');
      return cluster.close();
    });
  },

  async left() {
    const { dataDir } = await Cluster.open({ nodes: 2, threads: 2 });
    process.stdout.write(dataDir, () => process.exit());
  },

  async killed() {
    const { dataDir } = await Cluster.open({ nodes: 2, threads: 2 });
    process.stdout.write(dataDir, () => process.kill(process.pid, 'SIGKILL'));
  },

  async 'close-while-dying'() {
    const { host, events, nodesOf } = await openThreads(
      { teardown: () => {} },
      { nodes: 4, threads: 2 },
    );
    host.terminateThread(0);
    await events.members('down', nodesOf(0));
    host.terminateThread(1);
    await host.close();
    console.log('done');
  },

  async 'throwing-listener'() {
    const { cluster, host, events, nodesOf } = await openThreads(
      { teardown: () => {} },
      { nodes: 2, threads: 2 },
    );
    process.once('warning', ({ message }) => console.log(message));
    const end = cluster.events.on(() => {
      end();
      throw new Error('mine');
    });
    host.terminateThread(0);
    await events.members('up', nodesOf(0));
    console.log('up again');
    await cluster.close();
  },

  async 'throwing-observer'() {
    const cluster = await Cluster.open({ nodes: 3, threads: 1, requestTimeoutMs: 30_000 });
    let callCount = 0;
    const all = Promise.withResolvers<void>();
    await cluster.network.observe({ kinds: ['ReplicaPut'] }, async () => {
      if (++callCount === 40) all.resolve();
      throw new Error('mine');
    });
    const bucket = cluster.bucket('b', { codec: string });
    // The writes are sequential, because concurrent writes would share a replication message.
    for (const key of keysOf('k', 20)) await bucket.put(key, key, { w: 3 });
    await all.promise;
    console.log('calls', callCount);
    await cluster.close();
  },

  /** Prints the error with which `Cluster.open` fails. */
  async open(options) {
    try {
      await Cluster.open(JSON.parse(options!) as ClusterOptions);
      console.log('opened');
    } catch (error) {
      if (!isRingletError(error)) throw error;
      console.log(error.code, error.definite, error.message.split('\n')[0]);
    }
  },

  async openAndClose(options) {
    const cluster = await Cluster.open(JSON.parse(options!) as ClusterOptions);
    await cluster.close();
  },
};

const [name, ...parameters] = process.argv.slice(2);
await scenarios[name!]!(...parameters);
