/** Tests the limit on the transactions of one client that contend for a key. */
import test from 'ava';
import { runInBackground } from '../../../lib/core/base/steps.ts';
import { ClientLines, type Contender } from '../../../lib/maps/sequencer/pipeline/client-lines.ts';

test('a burst waits in a line of its own client, in which retries go first', (t) => {
  const lines = new ClientLines<Contender>();
  const [busy, other] = [{}, {}];
  const enter = (client: object, isOptional = true): Contender => {
    const contender = { isOptional, isReleased: false, cancel: null, leave: null };
    const waiting = lines.enter('key', client, contender);
    if (waiting !== null) runInBackground(waiting);
    return contender;
  };
  const hasEntered = ({ leave }: Contender) => leave !== null;
  const burst = Array.from({ length: 1000 }, () => enter(busy));
  const next = burst.find((contender) => !hasEntered(contender));
  const retry = enter(busy, false);
  t.truthy(next);
  t.true(hasEntered(enter(other)));
  burst[0]!.leave!();
  t.deepEqual([retry, next!].map(hasEntered), [true, false]);
  burst[1]!.leave!();
  t.true(hasEntered(next!));
});
