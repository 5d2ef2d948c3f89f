/** Tests how many writes `setMany` keeps in flight. */
import test from 'ava';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import {
  bulkWindowOf,
  type ItemWriter,
  type PlannedWrite,
  writeMany,
} from '../../../lib/maps/contract/store/many-writes.ts';

test('setMany starts a full window at once, and then continues with half of it', async (t) => {
  const inFlight: (() => void)[] = [];
  const writer: ItemWriter = {
    window: bulkWindowOf({ limits: defaultLimits }),
    begin: (_, onStored) => inFlight.push(onStored),
  };
  const write = { next: { value: null } } as PlannedWrite;
  const done = writeMany(writer, new Array(3000).fill(write), 0);
  t.is(inFlight.length, 1024);
  for (const onStored of inFlight.splice(0)) onStored();
  t.is(inFlight.length, 512);
  for (const onStored of inFlight) onStored();
  await done;
});
