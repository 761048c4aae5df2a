"""The findings "growing state" and "near limit" begin and end where docs/reference/findings.md says."""

from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.status.signals.figures import Limit, ProcessStatus
from tests.status.signals.looks import Watch, around, causes, ending_in, feed, sentence

MB = 1_000_000
FOR_EVER = {"keeps_for_ever": "give it expire_after="}


def keeping(seconds=inf):
    return around(sw.Deduplicate("it", "id", seconds))


def state(keys, each=100, **fields):
    return {"state_keys": round(keys), "state_bytes": round(keys * each), "state_unit": "key", **fields}


def memory(used, most, resident=None, remedy="buy more"):
    limit = Limit("memory", round(used), most, "byte", remedy=remedy)
    process = ProcessStatus("here:1", round(used if resident is None else resident), 0.0, limit, "cgroup")
    return {"limits": (limit,), "processes": (process,)}


def leak(left=None, keys=10_000, each=100, **fields):
    """Return a state that gains 10 keys a second. When it has these `keys`, the memory is full in `left` seconds."""

    def at(t):
        it = state(keys + 10 * t, each, **fields)
        return {"it": it} | (memory(it["state_bytes"], (keys + 10 * left) * each) if left else {})

    return at


def hold(used, most, unit="key", name="hold"):
    return Limit(name, round(used), most, unit, "it", "raise hold=")


def seconds_left(status):
    return [limit.seconds_left for limit in status.limits]


# --- Growing state ---


@pytest.mark.parametrize(("left", "is_found"), [(500, True), (501, False)])
def test_a_state_is_found_if_it_fills_the_memory_within_five_times_its_trend(left, is_found):
    status = keeping().trend(100, leak(left))
    found = [(each.cause, each.node, each.limit, each.seconds_left) for each in status.findings]
    assert found == [("growing state", "it", "memory", left)] * is_found
    assert seconds_left(status) == [left if is_found else None]
    assert status.node("it").state_growth == 1000 * 3600


@pytest.mark.parametrize(("left", "stays"), [(2000, True), (2001, False)])
def test_a_state_that_was_found_stays_so_until_the_limit_is_four_times_as_far(left, stays):
    watch = keeping()
    watch.trend(100, leak(500))
    assert causes(watch.look(25, **leak(left + 25)(25))) == ["growing state"] * stays


@pytest.mark.parametrize(
    ("seconds", "each", "left", "is_found"),
    [
        (16, 100_000, None, True),
        (16, 99_000, None, False),
        (14, 200_000, None, False),
        (600, 100, 180_000, True),
        (600, 100, 180_001, False),
        (598, 100, 10_000, False),
    ],
)
def test_a_node_that_never_forgets_is_found_after_16_mb_or_ten_minutes(seconds, each, left, is_found):
    assert causes(keeping().trend(seconds, leak(left, each=each, **FOR_EVER))) == ["growing state"] * is_found
    assert not keeping().trend(seconds, leak(left, each=each)).findings


@pytest.mark.parametrize(("seconds", "is_lasting"), [(14, False), (15, True)])
def test_growth_counts_from_15_s_on(seconds, is_lasting):
    status = keeping().trend(seconds, lambda t: {"it": state(100 + 4 * t, MB, **FOR_EVER)})
    assert status.node("it").state_growth == (4 * MB * 3600 if is_lasting else None)
    assert [(each.limit, each.seconds_left) for each in status.findings] == [(None, None)] * is_lasting
    small = keeping().trend(seconds, lambda t: {"it": state(100 + 4 * t)})
    assert small.node("it").state_growth == (400 * 3600 if is_lasting else None)


def test_a_state_that_fills_the_memory_within_seconds_is_found_after_four():
    assert causes(keeping().trend(4, leak(20, keys=100))) == ["growing state"]


@pytest.mark.parametrize("fields", [{}, FOR_EVER])
def test_the_growth_of_a_state_is_that_of_its_longest_trend(fields):
    watch = keeping()
    watch.trend(256, lambda t: {"it": state(1000 + t, MB, **fields)})
    status = [watch.look(8, it=state(1000 + n, MB, **fields)) for n in (16, 32, 48, 64)][-1]
    assert status.node("it").state_growth == MB * 3600


def test_a_shorter_and_steeper_trend_does_not_give_the_growth():
    watch = keeping()
    watch.trend(256, lambda t: {"it": state(1000 + t)})
    status = [watch.look(32, it=state(1000 + 2 * t)) for t in (32, 64, 96, 128)][-1]
    assert status.node("it").state_growth == 150 * 3600  # the last 256 s had one key a second, and then two


def test_a_look_without_a_size_does_not_interrupt_the_trend_of_values():
    watch, sizes = keeping(), (100 * MB, 200 * MB, None, 400 * MB, 500 * MB, 600 * MB)
    status = [watch.look(25, it=state(1, **FOR_EVER) | {"state_bytes": size}) for size in sizes][-1]
    assert causes(status) == ["growing state"]


def test_a_node_that_never_forgets_stays_found_when_the_limit_is_far_again():
    watch = keeping()
    watch.trend(100, leak(500, **FOR_EVER))
    assert causes(watch.look(25, **leak(10**6, **FOR_EVER)(25))) == ["growing state"]


@pytest.mark.parametrize("options", [{"left": 400}, {"each": MB, **FOR_EVER}])
@pytest.mark.parametrize("later", [0, 1])
def test_no_finding_begins_for_a_state_that_has_just_stopped_growing(options, later):
    watch = keeping()
    watch.trend(100, leak(**options), **ending_in(1))
    assert causes(watch.look(1, **leak(**options)(later))) == ["growing state"] * later


@pytest.mark.parametrize(
    ("keeps_for", "pace", "ends_in", "is_found"),
    [
        (1400, 1, None, True),
        (1399, 1, None, False),
        (1399, 0.5, None, False),
        (2800, 2, None, True),
        (2799, 2, None, False),
        (inf, 1, 400, True),
        (inf, 1, 399, False),
    ],
)
def test_a_state_is_harmless_if_its_keys_expire_or_the_input_ends_before_the_limit(keeps_for, pace, ends_in, is_found):
    """It has the keys of 1,000 s, and room for 400 s more. `pace` is the speed of event time."""
    status = keeping(keeps_for).trend(100, lambda t: leak(400, frontier=pace * t)(t), **ending_in(ends_in))
    assert causes(status) == ["growing state"] * is_found
    assert status.node("it").state_growth == (3.6 * MB if is_found or keeps_for == inf else None)


@pytest.mark.parametrize("node", [sw.Map("it", abs), sw.Reduce("it", sw.count(), key="id")], ids=repr)
def test_a_node_that_declares_no_expiry_is_taken_to_keep_its_entries(node):
    assert causes(around(node).trend(100, leak(400))) == ["growing state"]


@pytest.mark.parametrize("fields", [{"state_bytes": None}, {"state_keys": None}, {"state": "ended"}])
def test_a_state_of_unknown_size_or_of_an_ended_node_is_not_judged(fields):
    status = keeping().trend(100, lambda t: {"it": state(10_000 + 10 * t, MB, **FOR_EVER) | fields})
    assert (status.findings, status.node("it").state_growth) == ((), None)


@pytest.mark.parametrize("keys", [0, 1, 4])
@pytest.mark.parametrize(("gain", "is_found"), [(100 * MB, False), (104 * MB, True)])
def test_values_that_grow_are_found_once_they_have_gained_over_a_quarter(keys, gain, is_found):
    status = keeping().trend(
        100, lambda t: {"it": state(keys, **FOR_EVER) | {"state_bytes": 400 * MB + gain * t // 100}}
    )
    assert status.node("it").state_growth == (36 * gain if is_found else None)
    assert ["keeps ever larger values" in each.sentence for each in status.findings] == [True] * is_found


@pytest.mark.parametrize(
    ("fields", "how", "remedy"),
    [
        (FOR_EVER, "never forgets a key", "give it expire_after="),
        ({"state_unit": "item", **FOR_EVER}, "never forgets an item", "give it expire_after="),
        ({"state_unit": None}, "keeps ever more keys", "let it forget them sooner, or give the process more memory"),
    ],
)
def test_growing_state_is_told_with_its_rate_forecast_and_remedy(fields, how, remedy):
    text = sentence(keeping().trend(100, leak(300, each=101, **fields)))
    assert text == f"it {how}, and grows by 3.6 MB an hour; memory is full in about 5 min; {remedy}"


def test_without_a_limit_there_is_no_forecast():
    assert "an hour; give it" in sentence(keeping().trend(100, leak(each=MB, **FOR_EVER)))


def process(name, room, limited_by="cgroup", is_worker=True):
    return ProcessStatus(name, 0, 0.0, room and Limit("memory", 0, room * 1000, "byte"), limited_by, is_worker)


@pytest.mark.parametrize(
    ("processes", "left"),
    [
        ([process("a:1", 10, is_worker=False), process("b:1", 100), process("c:1", 150)], 200),
        ([process("b:1", 100), process("b:2", 100), process("c:1", None)], 100),
        ([process("b:1", 100, "machine"), process("b:2", 100, "machine")], 100),
        ([process("b:1", 100, "dask"), process("b:2", 100, "dask")], 200),
    ],
)
def test_state_spreads_evenly_over_workers_and_those_of_a_host_share_its_memory(processes, left):
    [finding] = keeping().trend(100, leak(), processes=processes).findings
    assert finding.seconds_left == left


@pytest.mark.parametrize("sizes", [(100, 200), (200, 100)])
def test_the_memory_is_full_when_the_fastest_of_two_states_fills_it(sizes):
    def at(t):
        states = {name: state(1000 + 10 * t, each) for name, each in zip("ab", sizes, strict=True)}
        return states | memory(300_000 + 3000 * t, 700_000)

    status = around(*(sw.Deduplicate(name, "id", inf) for name in "ab")).trend(100, at)
    assert [each.seconds_left for each in status.findings] == [200, 400]
    assert seconds_left(status) == [200]


@pytest.mark.parametrize(("most", "limit", "left"), [(13_000, "hold", 300), (15_000, "memory", 400)])
def test_a_node_that_never_forgets_is_told_which_limit_comes_first(most, limit, left):
    def at(t):
        fields = leak(400, **FOR_EVER)(t)
        return fields | {"limits": (*fields["limits"], hold(10_000 + 10 * t, most))}

    status = keeping().trend(100, at)
    first, *others = status.findings
    assert (first.cause, first.limit, first.seconds_left) == ("growing state", limit, pytest.approx(left))
    assert [each.limit for each in others] == ["hold"] * (limit == "memory")
    assert seconds_left(status) == pytest.approx([None, 300] if limit == "hold" else [400, 500])


def test_a_far_hold_gets_the_forecast_of_the_state_that_fills_it():
    status = keeping().trend(100, lambda t: leak(each=MB, **FOR_EVER)(t) | {"limits": (hold(10_000 + 10 * t, 10**5),)})
    assert seconds_left(status) == [pytest.approx(9000)]


def test_a_process_whose_memory_is_unknown_does_not_hide_the_others():
    def at(t):
        known = memory(MB + 1000 * t, 1_400_000)
        return known | {"processes": (*known["processes"], ProcessStatus("there:1", None, 0.0))}

    assert causes(around().trend(100, at)) == ["near limit"]


def test_a_hold_that_counts_something_else_or_stays_as_it_is_is_no_limit_for_the_state():
    assert not keeping().trend(100, leak(**FOR_EVER), limits=(hold(80, 100, "item"),)).findings

    def values(t):
        return {"it": state(80, 200 + t, **FOR_EVER), "limits": (hold(80, 100),)}

    assert not keeping().trend(100, values).findings


# --- A limit that is near by its level ---


@pytest.mark.parametrize(
    ("name", "unit", "begins"),
    [("hold", "key", 900), ("files", "file", 900), ("memory", "byte", 850), ("disk", "byte", 950)],
)
def test_a_limit_is_near_from_its_level_on_until_it_is_5_percent_emptier(name, unit, begins):
    watch, uses = around(), (begins - 1, begins, begins - 49, begins - 51, begins - 1)
    found = [watch.look(limits=(Limit(name, used, 1000, unit),)).findings for used in uses]
    assert [[(each.cause, each.limit) for each in some] for some in found] == [
        [("near limit", name)] * is_near for is_near in (0, 1, 1, 0, 0)
    ]


@pytest.mark.parametrize(("room", "unit", "is_near"), [(10**9, "byte", 1), (10**9 + 1, "byte", 0), (10**10, "key", 1)])
def test_over_a_gigabyte_is_ample_room(room, unit, is_near):
    assert causes(around().look(limits=(Limit("disk", 10**12 - room, 10**12, unit),))) == ["near limit"] * is_near


def test_a_full_limit_is_told_with_its_remedy_and_for_memory_with_the_largest_state():
    states = {"feed": {"state_bytes": 1}, "it": state(20_000), "out": state(10)}
    assert (
        sentence(keeping().look(limits=(hold(95, 100),), **states)) == "it: its hold is at 95% of 100 keys; raise hold="
    )
    assert sentence(keeping().look(**memory(9 * MB, 10 * MB, remedy=""))) == "memory is at 90% of 10.0 MB"
    text = sentence(keeping().look(**memory(9 * MB, 10 * MB), **states))
    assert text == "memory is at 90% of 10.0 MB; it has the largest state, 2.0 MB; buy more"


# --- A limit that is near by its trend ---


def filling(name, left, node=None):
    return lambda t: {"limits": (Limit(name, round(1000 + t), 1000 + left, "file", node),)}


@pytest.mark.parametrize(
    ("name", "seconds", "left", "ends_in", "is_found", "is_foreseen"),
    [
        ("files", 40, 200, None, True, True),
        ("files", 40, 201, None, False, False),
        ("files", 40, 200, 201, True, True),
        ("files", 40, 200, 200, False, False),
        ("hold", 40, 200, None, True, True),
        ("files", 600, 180_000, None, False, True),
        ("files", 600, 180_001, None, False, False),
        ("files", 600, 9000, 9000, False, False),
        ("files", 596, 9000, None, False, False),
        ("disk", 60, 200, None, True, True),
        ("disk", 56, 200, None, False, False),  # others write to it in bursts
    ],
)
def test_a_limit_is_near_within_five_times_its_trend_and_foreseen_after_ten_minutes(
    name, seconds, left, ends_in, is_found, is_foreseen
):
    status = around().trend(seconds, filling(name, left, "feed"), **ending_in(ends_in))
    assert [(each.cause, each.seconds_left) for each in status.findings] == [("near limit", left)] * is_found
    assert seconds_left(status) == [left if is_foreseen else None]


def test_a_limit_that_was_near_stays_so_when_it_is_a_little_further():
    watch = around()
    watch.trend(40, filling("files", 200))
    text = sentence(watch.look(10, **filling("files", 610)(10)))
    assert (
        text
        == "its list of files is at 63% of 1,610 files, and grows by 3,600 files an hour; it is full in about 10 min"
    )


def test_a_limit_that_is_exceeded_has_no_time_left():
    assert seconds_left(around().trend(40, filling("files", -5))) == [0]


@pytest.mark.parametrize(
    ("keeps_for", "limit", "ends_in", "is_found"),
    [
        (1301, {}, None, True),
        (1299, {}, None, False),
        (1301, {}, 299, False),
        (1301, {"unit": "item"}, None, False),
        (1299, {"name": "files"}, None, True),
    ],
)
def test_a_hold_is_near_only_if_it_is_reached_before_keys_expire(keeps_for, limit, ends_in, is_found):
    def at(t):
        return leak()(t) | {"limits": (hold(10_000 + 10 * t, 13_000, **limit),)}

    assert causes(keeping(keeps_for).trend(100, at, **ending_in(ends_in))) == ["near limit"] * is_found


@pytest.mark.parametrize(("own", "is_found"), [(500, True), (499, False), (0, False)])
def test_memory_that_mostly_a_neighbour_takes_is_no_trend_of_this_run(own, is_found):
    status = around().trend(100, lambda t: memory(MB + 1000 * t, 1_400_000, resident=MB + own * t))
    assert causes(status) == ["near limit"] * is_found


def test_memory_that_only_a_neighbour_takes_is_no_trend_however_slowly_it_grows():
    assert not around().trend(100, lambda t: memory(1000 + t, 1400, resident=500)).findings


def test_memory_is_a_trend_of_this_run_as_soon_as_it_takes_most_of_the_growth():
    watch = around()
    assert not watch.trend(256, lambda t: memory(2 * MB + 3000 * t, 3 * MB, resident=MB + 1000 * t)).findings
    status = [watch.look(8, **memory(2 * MB + 3000 * t, 3 * MB, resident=MB + 3000 * t)) for t in (8, 16, 24, 32)][-1]
    assert causes(status) == ["near limit"]


@pytest.mark.parametrize(
    ("each", "fields", "ending"),
    [
        (25, FOR_EVER, "about 25% of that growth is the state of it; give it expire_after="),
        (40, {}, "about 40% of that growth is the state of it; let it keep less, or give the process more memory"),
        (24, {}, "no node's state explains that, so look for a list or cache in your own code"),
    ],
)
def test_growing_memory_names_the_state_that_has_a_quarter_of_its_growth(each, fields, ending):
    def at(t):
        return {"it": state(2000 + 10 * t, each, **fields), "out": state(5000)} | memory(MB + 1000 * t, 1_400_000)

    assert sentence(keeping().trend(100, at)).endswith(ending)


def test_no_state_has_more_than_all_of_the_growth():
    """One state grows in a leap while another shrinks."""

    def at(t):
        states = {"it": state(5000 if t > -50 else 1), "out": state(1 if t > -50 else 5000)}
        return states | memory(MB + 1000 * t, 1_400_000)

    assert "about 100% of that growth is the state of it" in sentence(keeping().trend(100, at))


def test_memory_that_grows_in_a_graph_without_state_points_to_the_users_code():
    watch = Watch(feed() >> sw.Count("out"))
    assert sentence(watch.trend(100, lambda t: memory(MB + 1000 * t, 1_400_000))).endswith("your own code")


def test_memory_that_a_found_state_fills_gets_no_second_finding_until_it_is_nearly_full():
    def at(most):
        return lambda t: leak()(t) | memory(2 * MB + 2500 * t, most)

    assert causes(keeping().trend(100, at(2_400_000))) == ["growing state"]
    assert sorted(causes(keeping().trend(100, at(2_200_000)))) == ["growing state", "near limit"]
