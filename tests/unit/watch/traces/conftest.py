from tests.unit.watch.traces.playing import played as played
