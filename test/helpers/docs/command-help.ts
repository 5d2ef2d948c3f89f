/** Reads the help that the CLI prints, so that the docs can be checked against it. */
import { runBriefly } from '../command/command.ts';

/** Returns the help of a command and all its subcommands, keyed by words such as `paper fig8`. */
export async function helpScreens(words: readonly string[] = []): Promise<Map<string, string>> {
  const help = await outputOf([...words, '--help']);
  const screens = new Map([[words.join(' '), help]]);
  if (!help.includes('[command]\n')) return screens;
  // Commands are listed between the options and the examples, under one heading or several.
  const [, commands] = help.match(/^Options:$([\s\S]*?)^Examples?:$/m) ?? [];
  if (commands === undefined) throw new Error(`Cannot find the commands in this help:\n${help}`);
  for (const [, name] of commands.matchAll(/^ {2}(?!help\b)(\w+)/gm)) {
    for (const [command, text] of await helpScreens([...words, name!])) screens.set(command, text);
  }
  return screens;
}

async function outputOf(args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runBriefly(args);
  if (status !== 0) throw new Error(`ringlet ${args.join(' ')} failed: ${stderr}`);
  return stdout;
}
