"""The units that init has in memory. Each is loaded when it is first named, and gets a runner, a timer or a socket."""

from collections.abc import Callable, Mapping

from kubette.component_base.node.unit_file import UnitFileError
from kubette.init import priorities
from kubette.init.method_error import MethodError
from kubette.init.unit_files import install, transient_properties
from kubette.init.unit_files.loader import LoadedUnit, Loader, specifiers
from kubette.init.unit_files.service_spec import DEPENDENCY_KEYS, UnitSpec, service_spec
from kubette.init.unit_files.timer_spec import TimerSpec
from kubette.init.units import unit_graph
from kubette.init.units.service_runner import ServiceContext, ServiceRunner
from kubette.init.units.sockets import Socket, SocketContext
from kubette.init.units.timers import Timer
from kubette.init.units.unit import Timestamps, Unit

UNITS_MAX = 5000  # Every container is a unit too, and a machine runs up to 110 pods.
_WITHOUT_FILE = ("not-found", "masked")


class UnitTable:
    """Owns the units and their aliases. It starts nothing: sockets call `activate`, and timers call `trigger`."""

    def __init__(
        self,
        loader: Loader,
        services: ServiceContext,
        activate: Callable[[str, Callable[[], None]], None],
        trigger: Callable[[str], None],
    ) -> None:
        self.units: dict[str, Unit] = {}
        self.sockets = services.sockets
        self._aliases: dict[str, str] = {}
        self._loader = loader
        self._clock = services.clock
        self._journal = services.journal
        self._jobs = services.jobs
        self._trigger = trigger
        self._boot_time = self._clock.wall()
        self._service_context = services
        self._socket_context = SocketContext(
            self._clock, self._journal, services.shutdown, self.is_up, activate, services.on_change
        )

    def unit(self, name: str) -> Unit:
        """Return the unit, and load it if necessary. A missing unit has the load state not-found, and is not kept."""
        found = self.find(name)
        if found is not None and not self._is_forgettable(found):
            return found
        true_name = self._loader.resolve(name)
        if true_name != name:
            self._aliases[name] = true_name
            return self.unit(true_name)
        unit = Unit(name, self._loader.load(name))
        # A template, such as getty@.service, is not kept, because only its instances can run.
        if unit.loaded.load_state not in _WITHOUT_FILE and len(self.units) < UNITS_MAX and "@." not in name:
            self._set_loaded(unit, unit.loaded)
            self.units[name] = unit
        elif unit.loaded.load_state == "not-found":
            self._set_loaded(unit, unit.loaded)  # This logs a dangling link.
        return unit

    def is_up(self, name: str) -> bool:
        unit = self.find(name)
        return unit is not None and (unit.is_up or unit.active_state == "deactivating")

    def graph(self) -> unit_graph.Graph:
        def load(name: str) -> UnitSpec | None:
            unit = self.unit(name)
            return unit.loaded.unit if unit.loaded.load_state == "loaded" or unit.is_up else None

        return unit_graph.Graph(
            load,
            lambda: {name: unit.loaded.unit for name, unit in self.units.items()},
            lambda name: self.unit(name).loaded.refusal,
        )

    def unit_file_state(self, name: str) -> str:
        unit = self.units.get(name)
        if unit is not None and unit.transient:
            return "transient"
        return install.state(self._loader, name) or ("static" if unit is not None else "")

    def refresh(self, name: str) -> None:
        """Forget an unused unit's last run and reread its changed files, because systemd unloads such a unit."""
        unit = self.units.get(name)
        if unit is None or unit.transient or unit.loaded.is_transient:
            return
        is_unused = self._is_idle(unit) and not self._is_referenced(name)
        if is_unused and unit.runner is not None:
            unit.runner.forget_last_run()
            unit.times = Timestamps()
            unit.condition_result = True
        if (is_unused or unit.loaded.load_state == "not-found") and self._loader.changed_on_disk(unit.loaded):
            self._set_loaded(unit, self._loader.load(name))

    def reload(self) -> None:
        """Read all unit files again, as `systemctl daemon-reload` asks. Running services keep running."""
        self._journal.manager(priorities.INFO, "Reloading.")
        self._aliases.clear()
        for unit in list(self.units.values()):
            if unit.transient:
                continue
            self._set_loaded(unit, self._loader.load(unit.name))
            if self._is_forgettable(unit):
                self.remove(unit)

    def add_transient(self, name: str, properties: Mapping[str, object]) -> Unit:
        """Make a unit from properties. Raises MethodError."""
        present = self.units.get(name)
        if present is not None and (present.is_up or present.active_state == "deactivating" or not present.transient):
            raise MethodError("UnitExists", f"Unit {name} was already loaded or has a fragment file.")
        if present is not None and present.runner is not None:
            raise MethodError("UnitExists", f"Unit {name} is still listed with its exit status; reset it first.")
        if self._loader.find_fragment(name) is not None:
            raise MethodError("UnitExists", f"Unit {name} was already loaded or has a fragment file.")
        if len(self.units) >= UNITS_MAX:
            raise MethodError("org.freedesktop.DBus.Error.LimitsExceeded", f"Too many units ({UNITS_MAX}).")
        parsed = transient_properties.unit_file(properties)
        spec = UnitSpec(
            name,
            parsed.value("Unit", "Description", name),
            start_limit_burst=0,
        )
        try:
            service = service_spec(parsed, specifiers(name))
        except UnitFileError as error:
            raise MethodError("org.freedesktop.DBus.Error.InvalidArgs", f"{name}: {error}") from None
        if service.warnings:
            raise MethodError(
                "org.freedesktop.DBus.Error.PropertyReadOnly",
                f"Cannot set property, or unknown property: {service.warnings[0]}",
            )
        loaded = LoadedUnit(name, "loaded", spec, service)
        unit = Unit(name, loaded, ServiceRunner(self._service_context, name, loaded, service), transient=True)
        self.units[name] = unit
        return unit

    def find(self, name: str) -> Unit | None:
        """Return a unit by its name or an alias, without loading it."""
        return self.units.get(self._aliases.get(name, name))

    def remove(self, unit: Unit) -> None:
        del self.units[unit.name]
        self._journal.invocation_ids.pop(unit.name, None)

    def refresh_timers(self, name: str) -> None:
        """Let the timers that trigger this unit compute their next time."""
        for unit in self.units.values():
            if unit.timer is not None and unit.reached and unit.timer.spec.unit == name:
                unit.timer.refresh()

    def _is_idle(self, unit: Unit) -> bool:
        return unit.active_state == "inactive" and unit.name not in self._jobs

    def _is_forgettable(self, unit: Unit) -> bool:
        return unit.loaded.load_state in _WITHOUT_FILE and self._is_idle(unit)

    def _is_referenced(self, name: str) -> bool:
        is_triggered = any(unit.timer and unit.timer.spec.unit == name for unit in self.units.values())
        return is_triggered or bool(self.graph().that_name(name, DEPENDENCY_KEYS))

    def _set_loaded(self, unit: Unit, loaded: LoadedUnit) -> None:
        unit.loaded = loaded
        for priority, text in loaded.journal_lines():
            self._journal.manager(priority, text, unit.name)
        if loaded.timer is not None:
            self._set_timer(unit, loaded.timer)
        if loaded.socket is not None:
            unit.socket = self.sockets.setdefault(unit.name, Socket(self._socket_context, unit.name, loaded.socket))
            unit.socket.spec = loaded.socket
        if unit.runner is not None:
            unit.runner.machine.adopt(loaded.unit, unit.runner.spec)
        if loaded.service is None:
            return
        if unit.runner is None:
            unit.runner = ServiceRunner(self._service_context, unit.name, loaded, loaded.service)
        elif loaded.load_state == "loaded" or unit.active_state in ("inactive", "failed"):
            # A running service with broken files keeps the settings with which it can stop.
            unit.runner.machine.adopt(loaded.unit, loaded.service)
            if unit.is_up:
                unit.runner.apply_limits()

    def _set_timer(self, unit: Unit, spec: TimerSpec) -> None:
        if unit.timer is None:
            unit.timer = Timer(unit.name, spec, self._clock, self._boot_time, self._trigger, self._times_of)
        else:
            unit.timer.spec = spec
            if unit.reached:
                unit.timer.refresh()

    def _times_of(self, name: str) -> tuple[float, float, bool]:
        """Return when a unit last started and ended, and whether it is up."""
        unit = self.unit(name)
        return unit.times.inactive_exit, unit.times.inactive_enter, self.is_up(name)
