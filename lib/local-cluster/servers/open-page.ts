/**
 * Implements the `--page` option of several commands, which serves the web UI for their cluster on
 * localhost.
 */

import type { ServedCluster } from '../../emulators/serve.ts';
import type { Cluster } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import type { Output } from '../../terminal/output.ts';
import type { PageServer } from '../web-ui/server.ts';

/** The options of a command that affect its web UI. */
export interface PageArguments {
  /** The port, `true` for any free port, or `undefined` without `--page`. */
  readonly page?: number | true | undefined;
  /** The servers' address. It admits the other users of the machine, but the web UI stays on localhost. */
  readonly host?: string | undefined;
}

/**
 * Starts the web UI if `--page` was given, and prints its URL.
 * @param server The cluster's DynamoDB and Redis server, if it has one.
 * @throws {InputError} if the web UI cannot listen on the port
 */
export async function openPage(
  { page: port, host }: PageArguments,
  cluster: Cluster,
  output: Pick<Output, 'remark'>,
  server: ServedCluster | null = null,
): Promise<PageServer | null> {
  if (port === undefined) return null;
  const { PageServer } = await import('../web-ui/server.ts');
  try {
    const page = await PageServer.open(cluster, {
      port: port === true ? 0 : port,
      server,
      allowOtherUsers: host !== undefined,
    });
    output.remark(`The web UI is at ${page.url}`);
    return page;
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException;
    if (syscall !== 'listen') throw error;
    throw new InputError(
      `The web UI cannot listen on port ${port} (${code}). Choose another port, or pass --page without a port to use a free one.`,
    );
  }
}
