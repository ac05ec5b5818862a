import { dataCommands } from './data/key-commands.ts';
import { brokerCommand } from './operate/broker-command.ts';
import { startCommand } from './operate/start-command.ts';

/** These commands load little before they run. */
export const lightCommands = [startCommand, brokerCommand, ...dataCommands];
