/** A codec that modifies its input or reuses its output must not affect any stored value. */
import test from 'ava';
import type { Codec } from '../../lib/core/base/codec.ts';
import { bytes } from '../../lib/core/base/codecs.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { listed } from '../helpers/jobs/simulated-process.ts';

interface Note {
  readonly tag: string;
  readonly text: string;
}

const scratch = Buffer.alloc(8192);
const codec: Codec<Note> = {
  name: 'destructive',
  encode: (note) => scratch.subarray(0, scratch.write(JSON.stringify(note))),
  decode: (encoded) => {
    const note: Note = JSON.parse(new TextDecoder().decode(encoded));
    encoded.fill(0);
    return note;
  },
};

function open(): SimulatedCluster {
  return SimulatedCluster.open({ nodes: 3, partitions: 8 });
}

for (const length of [10, 5000]) {
  const note: Note = { tag: 'red', text: 'x'.repeat(length) };

  test(`watches share no bytes with each other or the cache (${length} bytes)`, async (t) => {
    const cluster = open();
    const map = cluster.map('notes', { codec });
    const watches = [map.watch(), map.watch()];
    await cluster.settle(map.set('a', note));
    await cluster.settle(map.update('a', (found) => found!));
    for (const watch of watches)
      for (const before of [undefined, note])
        t.like((await cluster.settle(watch.next())).value, { value: note, before });
    t.deepEqual(await cluster.settle(map.get('a')), note);
  });

  test(`indexing does not corrupt the value that is written (${length} bytes)`, async (t) => {
    const cluster = open();
    const map = cluster.map('notes', { codec, indexes: { tag: ['tag'] } });
    await cluster.settle(map.set('a', note));
    t.deepEqual(await cluster.settle(listed(map.values({ index: 'tag', equals: 'red' }))), [note]);
  });

  test(`a transaction recognizes an unchanged value (${length} bytes)`, async (t) => {
    const cluster = open();
    const map = cluster.map('notes', { codec });
    const version = await cluster.settle(map.set('a', note));
    await cluster.settle(cluster.transaction([[map, 'a']], (values) => values));
    t.like(await cluster.settle(map.entry('a')), { value: note, version });
  });

  test(`reading a bucket or its replicas leaves them intact (${length} bytes)`, async (t) => {
    const cluster = open();
    const bucket = cluster.bucket('notes', { codec });
    await cluster.settle(bucket.set('a', note));
    for (let round = 0; round < 2; round++) {
      cluster.replicas(bucket, 'a');
      t.deepEqual((await cluster.settle(bucket.get('a'))).value, note);
    }
  });
}

test('the bytes codec also copies a Buffer', (t) => {
  const stored = Buffer.of(1);
  bytes.decode(stored).fill(0);
  t.is(stored[0], 1);
});
