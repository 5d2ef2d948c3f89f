/** Tests fault injection in the Redis API. */
import { mock } from 'node:test';
import test from 'ava';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { serve } from '../../../lib/emulators/serve.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { exchange } from '../../helpers/serve/redis-fixture.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await serve(cluster, { port: 0 });
const port = Number(new URL(server.redisUrl).port);

test.after.always(async () => {
  await server.close();
  await cluster.close();
});

test.serial('lost responses: the write is applied, and its connection is closed', async (t) => {
  await server.setFaults({ lostAnswers: 1 });
  const requests = 'PING\r\nGET lost\r\nINCR lost\r\nINCR lost\r\nPING\r\n';
  t.is(await exchange(port, requests), '+PONG\r\n$-1\r\n');
  t.is(await exchange(port, 'GET lost\r\nMULTI\r\nGET lost\r\nEXEC\r\n').then(lastLine), '1');
  t.is(await exchange(port, 'MULTI\r\nINCR lost\r\nEXEC\r\nGET lost\r\n'), '+OK\r\n+QUEUED\r\n');
  t.is(await exchange(port, 'GET lost\r\n').then(lastLine), '2');
  t.is(await exchange(port, 'FLUSHALL\r\nPING\r\n'), '');
  await server.setFaults();
  t.is(await exchange(port, 'DBSIZE\r\nINCR lost\r\nPING\r\n'), ':0\r\n:1\r\n+PONG\r\n');
});

test.serial(
  'lost responses: the fault also applies to PUBLISH, and to EVAL separately for each key',
  async (t) => {
    await server.setFaults({ lostAnswers: 1, retriesSucceed: true });
    const count = (key: string) => `EVAL "return redis.call('incr',KEYS[1])" 1 ${key}\r\n`;
    t.is(await exchange(port, count('one')), '');
    t.is(await exchange(port, count('two')), '');
    t.is(await exchange(port, count('one')), ':2\r\n');
    t.is(await exchange(port, 'PUBLISH news hello\r\n'), '');
    t.is(await exchange(port, 'PUBLISH news hello\r\n'), ':0\r\n');
  },
);

function lastLine(replies: string): string | undefined {
  return replies.trimEnd().split('\r\n').at(-1);
}

test.serial(
  'lost responses: ioredis retries and applies INCR twice, deterministically across runs',
  async (t) => {
    const counts: number[][] = [];
    for (let run = 0; run < 2; run++) {
      await server.setFaults({ lostAnswers: 0.3 });
      const redis = new Redis(port, '127.0.0.1', { retryStrategy: () => 1 });
      const found: number[] = [];
      for (let turn = 0; turn < 10; turn++) found.push(await redis.incr('often'));
      await server.setFaults();
      await redis.del('often');
      redis.disconnect();
      counts.push(found);
    }
    t.true(counts[0]!.at(-1)! > 10);
    t.deepEqual(counts[0], counts[1]);
  },
);

test.serial('lost responses: node-redis rejects the command although it was applied', async (t) => {
  await server.setFaults({ lostAnswers: 1 });
  const client = createClient({ url: server.redisUrl });
  // The client reconnects automatically.
  client.on('error', () => {});
  await client.connect();
  await t.throwsAsync(client.incr('told'), { message: /closed unexpectedly/ });
  t.is(await client.get('told'), '1');
  await client.close();
});

test.serial(
  "stale reads: with redisReads: 'any', a read can temporarily miss the latest write",
  async (t) => {
    // The fault delays replication for a second. Its rules hold the messages here instead, so that
    // the test decides when the lag ends.
    const addRule = cluster.network.rule.bind(cluster.network);
    const releases: (() => Promise<void>)[] = [];
    const addHoldingRule: typeof addRule = async (id, filter, verdict) => {
      if (verdict.type !== 'delay') return addRule(id, filter, verdict);
      t.is(verdict.delayMs, 1000);
      releases.push(await addRule(id, filter, { type: 'hold' }));
      return releases.at(-1)!;
    };
    mock.method(cluster.network, 'rule', addHoldingRule);
    t.teardown(() => mock.reset());
    const replica = await serve(cluster, { port: 0, redisReads: 'any', faults: { staleReads: 1 } });
    t.teardown(() => replica.close());
    const requests = 'GET late\r\nMGET late late\r\nEXISTS late\r\nTTL late\r\n';
    const ask = () => exchange(Number(new URL(replica.redisUrl).port), requests);
    const late = '$-1\r\n*2\r\n$-1\r\n$-1\r\n:0\r\n:-2\r\n';
    const last = '$1\r\n1\r\n*2\r\n$1\r\n1\r\n$1\r\n1\r\n:1\r\n:-1\r\n';
    // Another server leaves the cluster's faults as they are.
    await (await serve(cluster, { port: 0 })).close();
    await exchange(port, 'SET late 1\r\n');
    t.is(await ask(), late);
    t.is(replica.faultsMet().counts.staleReads, 4);
    t.is(await exchange(port, requests), last);
    for (const release of releases) await release();
    await askUntil(ask, (replies) => replies === last);
    await replica.setFaults();
    t.is(await ask(), last);
  },
);

test.serial('WAIT returns the number of replicas that have the last write', async (t) => {
  await server.setFaults();
  t.is(await exchange(port, 'SET w 1\r\nWAIT 2 5000\r\n'), '+OK\r\n:2\r\n');
  await server.setFaults({ staleReads: 1 });
  const replies = await exchange(port, 'SET w 2\r\nWAIT 1 0\r\nWAIT 2 0\r\n');
  t.is(replies, '+OK\r\n:1\r\n:2\r\n');
  await server.setFaults({ killed: [cluster.nodeIds[0]!] });
  t.is(await exchange(port, 'SET w 3\r\nWAIT 2 20\r\n'), '+OK\r\n:1\r\n');
  await server.setFaults();
  t.is(
    await exchange(port, 'DEL w\r\nWAIT 2 0\r\nWAIT 1 -1\r\n').then(lastLine),
    '-ERR timeout is negative',
  );
});
