/** Tests how reboots are detected, and how a store opens after one. */
import test from 'ava';
import { isSameBoot, nameBoot } from '../../../lib/core/store/boot.ts';
import { type NodeStoreOptions, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
} from '../../helpers/store/store-fixture.ts';

const HOUR_S = 3600;

test('a reboot is detected from the boot time, with a tolerance for clock drift', (t) => {
  const nowMs = 1.7e12;
  const before = nameBoot(nowMs, 100);
  const after = (passedS: number, uptimeS: number) => nameBoot(nowMs + passedS * 1000, uptimeS);
  t.true(isSameBoot(before, after(0, 100)));
  t.true(
    isSameBoot(before, after(HOUR_S, HOUR_S + 103)),
    'rounding and small clock adjustments are tolerated',
  );
  t.true(isSameBoot(before, after(1000 * HOUR_S, 1000 * HOUR_S - 100)), 'clock drift is tolerated');
  t.false(isSameBoot(before, after(60, 30)), 'the machine rebooted');
  t.false(
    isSameBoot(before, after(HOUR_S, 120)),
    'the machine rebooted, and has a longer uptime than before',
  );
  t.false(isSameBoot(before, after(HOUR_S, 2 * HOUR_S)), 'the clock was set');
});

test('boot IDs from the operating system are compared exactly', (t) => {
  t.true(isSameBoot('8a1f', '8a1f'));
  t.false(isSameBoot('8a1f', '8a1e'));
  t.false(isSameBoot('8a1f', nameBoot(0, 0)));
});

test('a store without peers opens after a reboot, and reports a possible loss', (t) => {
  const folder = temporaryFolder(t);
  for (const durability of ['normal', 'full'] as const) {
    const file = `${folder}/${durability}.db`;
    const open = (change: Partial<NodeStoreOptions>) =>
      openNodeStore(storeOptions(file, { durability, hasPeers: false, ...change }));
    const store = open({ bootId: 'one' });
    store.put(partitionId(0), keyOf('k'), bytesOf('v'));
    store.commit();
    store.discard();
    const again = open({ bootId: 'two' });
    t.is(again.openReport.status, durability === 'normal' ? 'rolled-back' : 'recovered');
    again.discard();
  }
});
