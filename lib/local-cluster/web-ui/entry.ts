/** The `ringlet/page` entry point, which serves a web UI for a running cluster on localhost. */
import { checkInteger, invalidOption, readOptions } from '../../core/base/check.ts';
import type { ServedCluster } from '../../emulators/serve.ts';
import type { Cluster } from '../../index.ts';
import { PageServer } from './server.ts';

/** Options for {@link openPage}. */
export interface PageOptions {
  /**
   * The TCP port that the web UI listens on, from 0 to 65535. Port 0 selects a free port.
   *
   * @default 0
   */
  readonly port?: number | undefined;
  /**
   * The cluster's DynamoDB and Redis server, as returned by `serve()` from `ringlet/serve`. Passing
   * it adds the Faults tab, where you can inject faults and see which requests they affected.
   */
  readonly server?: ServedCluster | undefined;
  /**
   * True to accept every user of the machine who has the URL, for example if the application runs as
   * a service account. It matters only on Linux, because other systems cannot tell the users apart.
   *
   * @default false
   */
  readonly allowOtherUsers?: boolean | undefined;
}

/** A running web UI server, as returned by {@link openPage}. */
export interface ClusterPage {
  /**
   * The URL to open in a browser, such as `http://127.0.0.1:40123/SECRET/`. Its random secret grants
   * access to all data, so keep it out of logs that others can read.
   */
  readonly url: string;
  /** Stops the web UI server and closes its connections. The cluster stays open. */
  close(): Promise<void>;
  /** Calls {@link close} at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Starts a web UI on localhost for monitoring the cluster, editing its data and injecting faults.
 * It is the same UI that `ringlet start --page` opens.
 *
 * Every request needs the secret in the returned URL. On Linux, it must also come from the user of
 * this process or from root. Other machines cannot connect, and requests from other websites are rejected.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID or RINGLET_OPTION_UNKNOWN if an option is invalid
 * or unknown.
 * @throws {Error} The Node.js error, such as EADDRINUSE, if the port cannot be opened.
 * @example console.log((await openPage(cluster)).url);
 */
export async function openPage(cluster: Cluster, options: PageOptions = {}): Promise<ClusterPage> {
  const {
    port = 0,
    server,
    allowOtherUsers = false,
  } = readOptions('openPage() option', options, {
    port: true,
    server: true,
    allowOtherUsers: true,
  });
  if (typeof Object(cluster).events?.on !== 'function') {
    throw invalidOption('cluster', cluster, 'the cluster that Cluster.open() resolves to');
  }
  checkInteger('port', port, 0, 65_535);
  if (server !== undefined && typeof Object(server).faultsMet !== 'function') {
    throw invalidOption('server', server, 'the server object that serve() returns');
  }
  if (typeof allowOtherUsers !== 'boolean')
    throw invalidOption('allowOtherUsers', allowOtherUsers, 'true or false');
  return PageServer.open(cluster, { port, server: server ?? null, allowOtherUsers });
}
