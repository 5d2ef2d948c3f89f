/** Tests when the fsyncs of log files run, and whether they run inline or in the background. */

import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { Disk } from '../../../workers/storage/wal/disk.ts';
import { FileSyncer } from '../../../workers/storage/wal/file-syncer.ts';
import { type FsyncRequest, FsyncScheduler } from '../../../workers/storage/wal/fsync-scheduler.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** An fsync request that records its events. */
class TestSync implements FsyncRequest {
  readonly events: string[] = [];
  readonly ended: Promise<void>;
  readonly disk = new Disk();
  isWanted = true;
  private readonly file: FileSyncer;
  private onEnded = () => {};

  constructor(file: FileSyncer) {
    this.file = file;
    this.ended = new Promise((resolve) => {
      this.onEnded = resolve;
    });
  }

  begin(): readonly FileSyncer[] {
    this.events.push('begin');
    return this.isWanted ? [this.file] : [];
  }

  end(error: Error | null): void {
    this.events.push(error === null ? 'end' : 'failed');
    this.onEnded();
  }
}

function openFile(t: { teardown(work: () => void): void }): FileSyncer {
  const name = path.join(temporaryFolder(t), 'log');
  const descriptor = fs.openSync(name, 'w');
  const file = new FileSyncer(descriptor, name);
  t.teardown(() => {
    file.close();
    fs.closeSync(descriptor);
  });
  return file;
}

/** Runs `work` while each fsync takes `ms` of real time. */
function whileSyncsTake(ms: number, work: () => void): void {
  const { fdatasyncSync } = fs;
  fs.fdatasyncSync = () => {
    const endMs = performance.now() + ms;
    while (performance.now() < endMs);
  };
  try {
    work();
  } finally {
    fs.fdatasyncSync = fdatasyncSync;
  }
}

test('an fsync starts immediately in the background when batching is off', async (t) => {
  const syncs = new FsyncScheduler();
  const sync = new TestSync(openFile(t));
  syncs.add(sync);
  t.deepEqual(sync.events, ['begin']);
  await sync.ended;
  t.deepEqual(sync.events, ['begin', 'end']);
  t.false(syncs.run(true), 'no fsync was batched');
});

test('batched fsyncs start on the next run(), inline if the thread is allowed to block', async (t) => {
  const file = openFile(t);
  for (const mayStall of [true, false]) {
    const syncs = new FsyncScheduler(Number.POSITIVE_INFINITY);
    const [one, other] = [new TestSync(file), new TestSync(file)];
    syncs.isBatching = true;
    syncs.add(one);
    syncs.add(other);
    t.deepEqual([...one.events, ...other.events], []);
    t.is(syncs.run(mayStall), mayStall);
    t.deepEqual(one.events, mayStall ? ['begin', 'end'] : ['begin']);
    await Promise.all([one.ended, other.ended]);
    t.deepEqual([one.events, other.events], Array(2).fill(['begin', 'end']));
    const late = new TestSync(file);
    syncs.add(late);
    t.deepEqual(late.events, ['begin'], 'a later fsync starts without waiting for run()');
    await late.ended;
  }
});

test('slow fsyncs move to the background, so that they do not block the thread', async (t) => {
  const syncs = new FsyncScheduler();
  const sync = new TestSync(openFile(t));
  const runsInline = () => {
    syncs.isBatching = true;
    syncs.add(sync);
    return syncs.run(true);
  };
  whileSyncsTake(4, () => {
    let count = 0;
    while (count < 10 && runsInline()) count++;
    t.true(count < 10, 'slow fsyncs keep blocking the thread');
  });
  while (sync.events.at(-1) !== 'end') await setImmediate();
  for (let count = 0; count < 50; count++) sync.disk.timer.end(0.1);
  t.true(runsInline(), 'fast background fsyncs show that the disk has recovered');
});

test('an fsync error is reported to its requester, and a canceled fsync is skipped', (t) => {
  const syncs = new FsyncScheduler();
  const failing = new TestSync(new FileSyncer(-1, ''));
  const closed = new TestSync(new FileSyncer(-1, ''));
  closed.isWanted = false;
  syncs.isBatching = true;
  syncs.add(failing);
  syncs.add(closed);
  syncs.run(true);
  t.deepEqual(failing.events, ['begin', 'failed']);
  t.deepEqual(closed.events, ['begin']);
});

test('the fsync of a slow disk runs in the background while the others run inline', async (t) => {
  const syncs = new FsyncScheduler();
  const [slow, fast] = [new TestSync(openFile(t)), new TestSync(openFile(t))];
  slow.disk.setDelay(3_600_000);
  syncs.isBatching = true;
  syncs.add(slow);
  syncs.add(fast);
  syncs.run(true);
  t.deepEqual([slow.events, fast.events], [['begin'], ['begin', 'end']]);
  slow.disk.setDelay(0);
  await slow.ended;
});
