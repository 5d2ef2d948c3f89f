/** Tests how the Redis server handles slow, broken and idle connections, and other protocols. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { networkInterfaces } from 'node:os';
import test from 'ava';
import { Redis } from 'ioredis';
import { RedisServer } from '../../../lib/emulators/redis/server.ts';
import { askUntil, atOnce } from '../../helpers/runner/ask-until.ts';
import { exchange, openRedis } from '../../helpers/serve/redis-fixture.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const shared = await RedisServer.listen(cluster, { port: 0 });
const port = portOf(shared);

test.beforeEach(() => shared.clear());

test.after.always(async () => {
  await shared.close();
  await cluster.close();
});

function portOf({ url }: RedisServer): number {
  return Number(new URL(url).port);
}

test.serial(
  'an HTTP request to the Redis port is dropped without executing its body',
  async (t) => {
    const post = 'POST / HTTP/1.1\r\nHost: x\r\n\r\nSET evil 1\r\n';
    t.is(await exchange(port, post), '');
    t.is(await exchange(port, post.replace('POST', 'PUT')), '');
    t.is(await exchange(port, 'EXISTS evil\r\n'), ':0\r\n');
  },
);

test.serial('the Redis server listens on both 127.0.0.1 and ::1', async (t) => {
  t.is(await exchange(port, 'SET a 1\r\n'), '+OK\r\n');
  const hasIpv6 = Object.values(networkInterfaces()).some((found) =>
    found?.some(({ address }) => address === '::1'),
  );
  for (const host of hasIpv6 ? ['127.0.0.1', '::1'] : ['127.0.0.1']) {
    const redis = new Redis({ port, host });
    t.is(await redis.get('a'), '1');
    redis.disconnect();
  }
});

test.serial('a protocol error is reported and closes the connection', async (t) => {
  const replies = await exchange(port, 'SET a 1\r\nGET a\r\n*1\r\n:3\r\nSET a 2\r\n');
  t.is(replies, "+OK\r\n$1\r\n1\r\n-ERR Protocol error: expected '$', got ':'\r\n");
  t.regex(
    await exchange(port, '*2\r\n$3\r\nGET\r\n$99999999\r\n'),
    /exceeds the limit of 16777216 bytes/,
  );
  // An oversized key gets an error reply, and the connection stays open.
  const long = await exchange(port, `GET ${'k'.repeat(2000)}\r\nGET ""\r\nGET a\r\n`);
  t.regex(long, /^-ERR key is too large: [^\n]*\n\$-1\r\n\$1\r\n1\r\n$/);
});

test.serial(
  "pub/sub: a subscriber receives the message that its script publishes before the script's reply",
  async (t) => {
    const script = `EVAL "return redis.call('PUBLISH', KEYS[1], 'x')" 1 a`;
    const replies = await exchange(
      port,
      ['HELLO 3', script, 'SUBSCRIBE a', script, 'PING', ''].join('\r\n'),
    );
    const message = '>3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n';
    const subscribed = '>3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n';
    t.true(replies.endsWith(`:0\r\n${subscribed}${message}:1\r\n+PONG\r\n`), replies);
  },
);

test.serial('HELP lists the subcommands of a command, including HELP', async (t) => {
  const start = '<subcommand> [<arg> [value] [opt] ...]. Subcommands are:';
  const listed = `*3\r\n+CONFIG ${start}\r\n+GET\r\n+HELP\r\n`;
  t.is(await exchange(port, 'CONFIG HELP\r\n'), listed);
  for (const name of ['OBJECT', 'CLIENT', 'MEMORY', 'COMMAND']) {
    const help = await exchange(port, `${name} help\r\n`);
    t.true(help.includes(`+${name} ${start}`) && help.endsWith('+HELP\r\n'), help);
  }
});

test.serial(
  'an oversized value is rejected without affecting the other pipelined writes',
  async (t) => {
    const { port } = await openRedis(t, { limits: { valueBytesMax: 1000 } });
    const requests = `SET a 1\r\nSET a ${'v'.repeat(2000)}\r\nAPPEND a x\r\nGET a\r\n`;
    t.regex(
      await exchange(port, requests),
      /^\+OK\r\n-ERR value is too large: [^\n]*\n:2\r\n\$2\r\n1x\r\n$/,
    );
  },
);

test.serial(
  'backpressure: the server stops reading from a client that does not read its replies',
  async (t) => {
    const slow = connect(port, '127.0.0.1');
    t.teardown(async () => void slow.destroy());
    slow.pause();
    // 50 MB in each direction exceeds the socket buffers.
    const [count, text] = [1000, 'v'.repeat(50_000)];
    const request = `*2\r\n$4\r\nECHO\r\n$50000\r\n${text}\r\n`;
    let isSent = false;
    slow.write(request.repeat(count), () => {
      isSent = true;
    });
    for (let round = 0; round < 20; round++) t.is(await exchange(port, 'PING\r\n'), '+PONG\r\n');
    t.false(isSent);
    let bytes = 0;
    slow.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
    });
    slow.resume();
    slow.end();
    await once(slow, 'close');
    t.is(bytes, count * `$50000\r\n${text}\r\n`.length);
  },
);

test.serial(
  'connections are closed when their buffered requests exceed memoryBytesMax, which frees the memory',
  async (t) => {
    const server = await RedisServer.listen(cluster, { port: 0, memoryBytesMax: 1_000_000 });
    t.teardown(() => server.close());
    const limitedPort = portOf(server);
    // Each connection sends part of a request and never completes it.
    const begun = `*2\r\n$4\r\nECHO\r\n$900000\r\n${'v'.repeat(150_000)}`;
    const sockets = Array.from({ length: 10 }, () => connect(limitedPort, '127.0.0.1'));
    t.teardown(async () => sockets.forEach((socket) => void socket.destroy()));
    const ended = sockets.map((socket) => {
      socket.on('error', () => {});
      socket.resume();
      socket.write(begun);
      return new Promise((resolve) => socket.on('close', resolve));
    });
    await Promise.race(ended);
    t.is(await exchange(port, 'PING\r\n'), '+PONG\r\n');
    for (const socket of sockets) socket.destroy();
    await Promise.all(ended);
    // Their memory has been released.
    const text = 'v'.repeat(800_000);
    const reply = await exchange(limitedPort, `*2\r\n$4\r\nECHO\r\n$800000\r\n${text}\r\n`);
    t.is(reply.length, '$800000\r\n\r\n'.length + text.length);
  },
);

test.serial('replies also count toward memoryBytesMax', async (t) => {
  const server = await RedisServer.listen(cluster, { port: 0, memoryBytesMax: 5_000_000 });
  t.teardown(() => server.close());
  const limitedPort = portOf(server);
  await exchange(port, `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n${'v'.repeat(100_000)}\r\n`);
  const readOften = (count: number) =>
    exchange(limitedPort, `MULTI\r\n${'GET a\r\n'.repeat(count)}EXEC\r\n`);
  const large = await readOften(500);
  t.true(large.length < 100_000, `${large.length} bytes`);
  const small = await readOften(10);
  t.true(small.length > 1_000_000, `${small.length} bytes`);
});

test.serial(
  'a transaction that deletes more data than memoryBytesMax is executed in batches',
  async (t) => {
    const server = await RedisServer.listen(cluster, { port: 0, memoryBytesMax: 2_000_000 });
    t.teardown(() => server.close());
    const text = 'v'.repeat(300_000);
    const names = Array.from({ length: 10 }, (_, index) => `k${index}`);
    await Promise.all(
      names.map((name) =>
        exchange(port, `*3\r\n$3\r\nSET\r\n$2\r\n${name}\r\n$300000\r\n${text}\r\n`),
      ),
    );
    const reads = names.map((name) => `GET ${name}\r\n`).join('');
    t.false((await exchange(portOf(server), `MULTI\r\n${reads}EXEC\r\n`)).includes('vvv'));
    const removal = `MULTI\r\nDEL ${names.join(' ')}\r\nSET a 1\r\nEXEC\r\n`;
    const replies = await exchange(portOf(server), removal);
    t.is(replies, '+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:10\r\n+OK\r\n');
    t.is(await exchange(port, 'DBSIZE\r\n'), ':1\r\n');
  },
);

test.serial(
  'the memory budget of a pending read is released when its client disconnects',
  async (t) => {
    const server = await RedisServer.listen(cluster, { port: 0, memoryBytesMax: 5_000_000 });
    t.teardown(() => server.close());
    const limitedPort = portOf(server);
    await exchange(port, `*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n${'v'.repeat(100_000)}\r\n`);
    const request = `MGET${' a'.repeat(40)}\r\n`;
    // In total, these replies are 10 times the memory limit.
    for (let round = 0; round < 12; round++) {
      const client = connect(limitedPort, '127.0.0.1');
      const closed = new Promise((resolve) => client.on('close', resolve));
      client.on('error', () => {});
      client.write(request);
      // A reply to another client shows that the server has started to read.
      await exchange(limitedPort, 'PING\r\n');
      client.resetAndDestroy();
      await closed;
    }
    const clients = () => exchange(limitedPort, 'INFO clients\r\n');
    await askUntil(clients, (text) => text.includes('clients:1\r'));
    const last = await exchange(limitedPort, request);
    t.is(last.length, '*40\r\n'.length + 40 * ('$100000\r\n\r\n'.length + 100_000));
  },
);

test.serial('QUIT closes the connection even if the client keeps its side open', async (t) => {
  const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  t.teardown(async () => void client.destroy());
  client.write('QUIT\r\n');
  t.is(String((await once(client, 'data'))[0]), '+OK\r\n');
  const info = () => exchange(port, 'INFO clients\r\n');
  t.regex(await askUntil(info, (text) => text.includes('clients:1\r')), /connected_clients:1/);
});

test.serial('close() disconnects idle clients and releases the port', async (t) => {
  const server = await RedisServer.listen(cluster, { port: 0 });
  const idle = connect(portOf(server), '127.0.0.1');
  await once(idle, 'connect');
  idle.write('PING\r\n');
  await once(idle, 'data');
  const closed = once(idle, 'close');
  await atOnce(server.close());
  await closed;
  await server.close();
  const refused = connect(portOf(server), '127.0.0.1');
  const [error] = await once(refused, 'error');
  t.is(error.code, 'ECONNREFUSED');
});

test.serial(
  'without a quorum, reads fail with TRYAGAIN and writes with TRYAGAIN or UNCERTAIN',
  async (t) => {
    const { cluster, port } = await openRedis(t, { requestTimeoutMs: 500 });
    // On a busy machine the first write may take longer.
    await askUntil(async () => (await exchange(port, 'SET a 1\r\n')) === '+OK\r\n');
    const [first, second] = cluster.nodeIds;
    await cluster.node(first!).kill();
    await cluster.node(second!).kill();
    t.regex(await exchange(port, 'GET a\r\n'), /^-TRYAGAIN /);
    t.regex(await exchange(port, 'SET a 2\r\n'), /^-(?:TRYAGAIN|UNCERTAIN) /);
  },
);

test('EXPIRETIME and PEXPIRETIME return the expiry time of a key', async (t) => {
  const sent = 'SET tea green\r\nEXPIREAT tea 5000000000\r\nEXPIRETIME tea\r\nPEXPIRETIME tea\r\n';
  t.is(await exchange(port, sent), '+OK\r\n:1\r\n:5000000000\r\n:5000000000000\r\n');
  t.is(
    await exchange(port, 'PERSIST tea\r\nEXPIRETIME tea\r\nEXPIRETIME x\r\n'),
    ':1\r\n:-1\r\n:-2\r\n',
  );
});

test.serial('a request is parsed correctly when it is split at any byte', async (t) => {
  const request = (...words: string[]) =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  const sent = Buffer.from(request('SET', 'tea', 'a\r\nb') + request('GET', 'tea'));
  const cuts = Array.from({ length: sent.length - 1 }, (_, index) => index + 1);
  const answers = await Promise.all(
    cuts.map(async (cut) => {
      const client = connect(port, '127.0.0.1');
      const replies: Buffer[] = [];
      client.on('data', (chunk: Buffer) => replies.push(chunk));
      const closed = once(client, 'close');
      client.write(sent.subarray(0, cut));
      // A reply to a later client shows that the server has read the first fragment.
      await exchange(port, 'PING\r\n');
      client.end(sent.subarray(cut));
      await closed;
      return Buffer.concat(replies).toString();
    }),
  );
  t.deepEqual(new Set(answers), new Set(['+OK\r\n$4\r\na\r\nb\r\n']));
});

test.serial('900 pipelined commands get their replies in order', async (t) => {
  // This is several times the limit on commands in flight.
  const count = 900;
  const requests = Array.from({ length: count }, (_, index) =>
    index % 3 === 0 ? 'INCR n' : index % 3 === 1 ? 'GET n' : `ECHO ${index}`,
  );
  const replies = await exchange(port, `${requests.join('\r\n')}\r\n`);
  const expected = requests.map((_, index) => {
    const text = String(index % 3 === 2 ? index : Math.floor(index / 3) + 1);
    return index % 3 === 0 ? `:${text}\r\n` : `$${text.length}\r\n${text}\r\n`;
  });
  t.is(replies, expected.join(''));
});
