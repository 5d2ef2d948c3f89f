/** The real timers that the host uses. */
import test from 'ava';
import { hostTime } from '../../../workers/system/host-time.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';

test.serial('sleeping until a deadline that has just passed prints no warning', async (t) => {
  const names: string[] = [];
  const onWarning = ({ name }: Error) => void names.push(name);
  process.on('warning', onWarning);
  t.teardown(() => void process.off('warning', onWarning));
  await hostTime.sleep(-3);
  t.false(names.includes('TimeoutNegativeWarning'));
});

test('the host emits each warning about a call only once', async (t) => {
  const messages: string[] = [];
  const onWarning = ({ message }: Error) => void messages.push(message);
  process.on('warning', onWarning);
  t.teardown(() => void process.off('warning', onWarning));
  const last = nextWarning(/^TEST_ONCE second/);
  for (const message of ['first', 'first', 'second']) hostTime.warn!('TEST_ONCE', message);
  await last;
  t.is(messages.filter((message) => message === 'first').length, 1);
});
