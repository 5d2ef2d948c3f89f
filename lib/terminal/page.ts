/** The option `--page` of several commands: a page that shows their cluster to browsers on this machine. */
import type { Cluster } from '../index.ts';
import type { PageServer } from '../page/server.ts';
import type { ServedCluster } from '../serve/serve.ts';
import { InputError } from './exit.ts';
import type { Output } from './output.ts';

/**
 * Opens the page if it is asked for, and says where it is.
 *
 * @param port `true` takes a free one.
 * @param server The server of the cluster, if it has one.
 * @throws {InputError} if it cannot listen there
 */
export async function openPage(
  port: number | true | undefined,
  cluster: Cluster,
  output: Output,
  server: ServedCluster | null = null,
): Promise<PageServer | null> {
  if (port === undefined) return null;
  const { PageServer } = await import('../page/server.ts');
  try {
    const page = await PageServer.open(cluster, { port: port === true ? 0 : port, server });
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
