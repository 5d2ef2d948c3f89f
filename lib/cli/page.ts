/**
 * `ringlet page`: serves the parts of the web UI that need no cluster, or writes them to a
 * directory as static files.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { resourceAdviceFor } from '../../workers/system/system-errors.ts';
import { quote } from '../core/errors.ts';
import { staticFiles } from '../local-cluster/web-ui/files.ts';
import { LocalHttpServer } from '../local-cluster/web-ui/local-http-server.ts';
import { asInput, ExitStatus, InputError } from '../terminal/exit.ts';
import { writeOutputFile } from '../terminal/output-file.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

/** The options of `ringlet page`, as parsed by Commander. */
export interface PageArguments {
  readonly port: number;
  /** The output directory, which is created if it does not exist. */
  readonly out?: string;
}

const INDEX = 'index.html';
/**
 * The tag in every page of the web UI. It identifies an earlier output directory, which may be
 * overwritten.
 */
const PAGE_MARK = '<meta name="generator" content="Ringlet">';

export async function page(
  { port, out }: PageArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  if (out !== undefined) {
    await writePages(out);
    output.say(
      `Wrote the web UI. Open ${path.resolve(out, INDEX)} in a browser, or publish the directory with any static file server.`,
    );
    return ExitStatus.Ok;
  }
  await using pages = await listen(port);
  output.say(`The web UI is at ${pages.url}. Press Ctrl-C to stop the server.`);
  if (!signal.aborted) await once(signal, 'abort');
  return ExitStatus.Ok;
}

/** @throws {InputError} if the server cannot listen on the port */
async function listen(port: number): Promise<LocalHttpServer> {
  try {
    return await LocalHttpServer.open({ port, files: staticFiles });
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException;
    if (syscall !== 'listen') throw error;
    if (code !== 'EADDRINUSE') {
      const advice = resourceAdviceFor(error) ?? 'Choose another port with --port.';
      throw new InputError(`Port ${port} cannot be used (${code}). ${advice}`);
    }
    throw new InputError(
      `Port ${port} is in use. If \`ringlet page\` is already running there, use that server. Otherwise, choose another port with --port.`,
    );
  }
}

/**
 * Writes the static files of the web UI to a directory.
 * @throws {InputError} if that would overwrite unrelated files, or if the directory is not writable
 */
async function writePages(directory: string): Promise<void> {
  const files = [...staticFiles]
    .filter(([url]) => url !== '/')
    .map(([url, file]) => ({ target: path.join(directory, url), file }));
  const present = files.find(({ target }) => fs.existsSync(target));
  if (present !== undefined && !hasPages(directory)) {
    throw new InputError(
      `${quote(present.target)} already exists and was not written by Ringlet. Choose another directory with --out.`,
    );
  }
  const advice = 'Choose a writable directory with --out.';
  const create = () => fs.mkdirSync(directory, { recursive: true });
  asInput(`Cannot write to ${quote(directory)}`, create, advice);
  for (const { target, file } of files)
    writeOutputFile(target, await file.read(), { advice, isPublic: true });
}

function hasPages(directory: string): boolean {
  const index = path.join(directory, INDEX);
  return fs.existsSync(index) && fs.readFileSync(index, 'utf8').includes(PAGE_MARK);
}
