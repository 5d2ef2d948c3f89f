/** A process that runs one round after another, and logs their timelines and counts. */
import { messageOf } from '../../../lib/core/errors.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { Round } from './round.ts';
import { buildTemplates, type Template } from './templates.ts';

const { settings } = workloadContext<{ directory: string; templates: Template[] }>();

/** Returns the problem that the round has found, or `null`. */
async function round(...words: string[]): Promise<string | null> {
  const startMs = performance.now();
  const startUsage = process.cpuUsage();
  const trace = (line: string): void =>
    record(`trace ${(performance.now() - startMs).toFixed().padStart(6)} ${line}`);
  const count = (name: string): void => record(`count ${name}`);
  try {
    await new Round(JSON.parse(words.join(' ')), settings.templates, { trace, count }).run();
    return null;
  } catch (error) {
    for (const frame of `${(error as Error).stack}`.match(/^ +at .*/gm) ?? []) trace(frame);
    return messageOf(error);
  } finally {
    const { user, system } = process.cpuUsage(startUsage);
    record(`cpu ${(user + system) / 1000}`);
  }
}

serveCommands({
  round,
  build: (nodeCount) => buildTemplates(settings.directory, Number(nodeCount)),
});
