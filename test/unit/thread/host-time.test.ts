/** The real timers that the host uses. */
import test from 'ava';
import { hostTime } from '../../../workers/system/host-time.ts';

test.serial('sleeping until a deadline that has just passed prints no warning', async (t) => {
  const names: string[] = [];
  const onWarning = ({ name }: Error) => void names.push(name);
  process.on('warning', onWarning);
  t.teardown(() => void process.off('warning', onWarning));
  await hostTime.sleep(-3);
  t.false(names.includes('TimeoutNegativeWarning'));
});
