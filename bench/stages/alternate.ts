/**
 * Lets the sides take turns, so that a change in the machine's speed affects all of them equally.
 * A round is one turn of each side.
 */

/** Rotates the sides, so that another one goes first in each round. */
export function sidesOfRound<Side>(sides: readonly Side[], round: number): Side[] {
  return sides.map((_, index) => sides[(index + round) % sides.length]!);
}

/** Runs the rounds, and returns the turns of each side in the order of `sides`. */
export async function alternate<Side, Turn>(
  sides: readonly Side[],
  roundCount: number,
  takeTurn: (side: Side, round: number) => Promise<Turn>,
): Promise<Turn[][]> {
  const turns = new Map(sides.map((side) => [side, [] as Turn[]]));
  for (let round = 0; round < roundCount; round++) {
    for (const side of sidesOfRound(sides, round))
      turns.get(side)!.push(await takeTurn(side, round));
  }
  return [...turns.values()];
}
