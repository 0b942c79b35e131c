import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { Rights } from "./rights.ts";

export const UserRights = createContext(new Rights());

export const useRights = (): Rights => useContext(UserRights);
