/** Further processes of a trial. Each sends a message when it is ready, and answers each order with one. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';

/** @param setup Becomes its argument, as JSON. */
export async function startChild(file: URL, setup: object): Promise<ChildProcess> {
  const child = fork(file, [JSON.stringify(setup)]);
  child.once('exit', (code, signal) => {
    if (code !== 0) throw new Error(`A child process of the trial exited with ${code ?? signal}`);
  });
  await once(child, 'message');
  return child;
}

export async function ask<Answer>(child: ChildProcess, order: object): Promise<Answer> {
  child.send(order);
  const [answer] = await once(child, 'message');
  return answer as Answer;
}

/** Gives each the order `close`. The first one may run the nodes. It ends last, so that no other takes them over. */
export async function closeChildren(children: readonly ChildProcess[]): Promise<void> {
  for (const child of children.toReversed()) {
    await ask(child, { kind: 'close' });
    child.disconnect();
    await once(child, 'exit');
  }
}
