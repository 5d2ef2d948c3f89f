/**
 * Helpers for the child processes of a trial. A child sends one IPC message when it is ready, and
 * then one response to each command.
 */
import { type ChildProcess, type ForkOptions, fork } from 'node:child_process';
import { once } from 'node:events';

/**
 * Forks a child process and waits until it is ready.
 * @param setup Passed to the child as a JSON command-line argument.
 */
export async function startChild(
  file: URL,
  setup: object,
  options: ForkOptions,
): Promise<ChildProcess> {
  const child = fork(file, [JSON.stringify(setup)], options);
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

/**
 * Sends `close` to each child and waits for it to exit. The first child may be the host process, so
 * it closes last to avoid a failover.
 */
export async function closeChildren(children: readonly ChildProcess[]): Promise<void> {
  for (const child of children.toReversed()) {
    await ask(child, { kind: 'close' });
    child.disconnect();
    await once(child, 'exit');
  }
}
